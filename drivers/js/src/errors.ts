import type { Notice } from "./items.js";

/** What the program must do about an error. */
export type ErrorCode =
  /** The value cannot be sent. `path` names the part. */
  | "bad_payload"
  /** A call has no reply. It has a `reason`, and the `text` of a service that has failed. */
  | "call_failed"
  /** The node, the reader or the request is closed. */
  | "closed"
  /** Facts have waited too long for a key, a lookup or a station. The reader can go on. */
  | "delayed"
  /** The package has failed, or its WebAssembly cannot be loaded. */
  | "internal"
  /** The call is wrong, and has changed nothing. */
  | "invalid_argument"
  /** Publications were `refused`, or their outcome is `unknown`. */
  | "not_accepted"
  /** Facts may be missing, as `notice` says. The reader can go on. */
  | "possible_loss"
  /** A station refuses a reader or a view, a distributor the keys, or the node is at a limit. */
  | "refused"
  /** A key, an epoch or a position cannot be read, written or locked. */
  | "store_failed"
  /** No station or distributor has answered in time. Nothing was sent. */
  | "unreachable"
  /** The node has closed with a `count` of accepted jobs that the program has not read. */
  | "unread_jobs";

/** Every error of the package. Its message names the next step. */
export class TidingsError extends Error {
  override readonly name = "TidingsError";
  readonly code: ErrorCode;
  /** A finer code, such as `not_allowed`. */
  declare readonly reason?: string;
  declare readonly notice?: Notice;
  declare readonly path?: string;
  /** The number of publications that no subscriber gets. */
  declare readonly refused?: number;
  /** The number of publications that may or may not have arrived. */
  declare readonly unknown?: number;
  declare readonly text?: string;
  declare readonly count?: number;

  /** @internal */
  constructor(code: ErrorCode, message: string, details: object = {}, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
    Object.assign(this, details);
  }
}

/** @internal */
export function invalid(message: string): TidingsError {
  return new TidingsError("invalid_argument", message);
}

/** @internal */
export function closed(what: string): TidingsError {
  return new TidingsError("closed", `the ${what} is closed; open a new one`);
}

/** @internal */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

const REPEAT_MS = 10_000;
let lastWarning = { text: "", at: 0 };

/**
 * Does not repeat a warning at once, because many calls may wait for the same cause.
 * @internal
 */
export function warn(text: string): void {
  const at = performance.now();
  if (text === lastWarning.text && at - lastWarning.at < REPEAT_MS) return;
  lastWarning = { text, at };
  console.warn("tidings: %s", text);
}
