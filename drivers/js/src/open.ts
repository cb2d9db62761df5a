import { onAbort } from "./abort.js";
import { checkOptions, checkStore, entryName, millis, texts } from "./arguments.js";
import { Engine } from "./engine.js";
import { invalid } from "./errors.js";
import { nodeProcess } from "./host.js";
import { StoredKey } from "./key.js";
import { load, type WasmSource } from "./load.js";
import * as native from "./native.js";
import { Node } from "./node.js";
import { renew } from "./renewal.js";
import type { Store } from "./store.js";
import { browserStore } from "./stores/browser.js";
import { fileStore } from "./stores/files.js";
import { decodeText } from "./text.js";
import type { Abortable, Link, WebSocketConstructor } from "./types.js";

/** A station's address, or the output of `tidings invite --json`, as text or parsed. */
export type Target = string | { readonly tidings_invitation: number };

export interface OpenOptions extends Abortable {
  /**
   * The name of the node's key in the store. The first use creates the key, unless the target is
   * an invitation. Default: the invitation's key, or else a fresh one.
   */
  key?: string | undefined;
  /** Where keys and positions are kept. Default: IndexedDB in a browser, and files under Node. */
  store?: Store | undefined;
  /** How long to wait for a station and to resend, in milliseconds. Default: five minutes. */
  resendFor?: number | undefined;
  /** The keepalive interval in milliseconds, from a second to an hour. Default: 30 s. */
  probeEvery?: number | undefined;
  /**
   * A member refuses to publish outside its group, because that would leave in the clear. These are
   * the filters under which it may, in place of the invitation's own list.
   */
  unsealed?: readonly string[] | undefined;
  /** Is called with the links whenever one changes, also while `open` waits. */
  onLinks?: ((links: Link[]) => void) | undefined;
  /** Default: the global one. Under Node, passing it selects an invitation's WebSocket address. */
  WebSocket?: WebSocketConstructor | undefined;
  /** The file `tidings.wasm`, in place of the package's own copy. Only the first `open` uses it. */
  wasm?: WasmSource | undefined;
}

/** These are short, because a visitor whom the site refuses waits for all of them. */
const RETRY_PAUSES_MS = [500, 1500];

const OPTIONS = [
  "key",
  "store",
  "resendFor",
  "probeEvery",
  "unsealed",
  "onLinks",
  "WebSocket",
  "wasm",
  "signal",
];

/**
 * Opens a node, and waits for its first link.
 *
 * A function as the target gets the node's id and returns its invitation, such as the result of
 * `invite` at its site. The key then never leaves this host. The node calls the function
 * again at two thirds of the invitation's life, after a sleep and after a refusal. If the
 * first call fails, `open` tries twice more within two seconds, and then rejects with that error.
 */
export async function open(
  target: Target | ((id: string) => Target | Promise<Target>),
  options: OpenOptions = {},
): Promise<Node> {
  checkOptions(options, OPTIONS);
  const { signal, onLinks } = options;
  if (onLinks !== undefined && typeof onLinks !== "function") {
    throw invalid("onLinks must be a function");
  }
  if (options.store !== undefined) checkStore(options.store);
  signal?.throwIfAborted();
  await abortable(load(options.wasm), signal);
  const process = nodeProcess();
  const store = options.store ?? (process ? fileStore(process) : browserStore());
  const key =
    options.key === undefined ? undefined : new StoredKey(store, entryName("key", options.key));
  const engine = await start(target, key, options);
  if (onLinks) watchLinks(engine, onLinks);
  try {
    await engine.run(engine.node.connect(), signal);
  } catch (error) {
    await engine.close();
    throw error;
  }
  return new Node(engine, store, key);
}

async function start(
  target: Parameters<typeof open>[0],
  stored: StoredKey | undefined,
  options: OpenOptions,
): Promise<Engine> {
  const resendFor = millis("resendFor", options.resendFor);
  const probeEvery = millis("probeEvery", options.probeEvery);
  const unsealed = texts("unsealed", options.unsealed);
  const overWebSocket = options.WebSocket !== undefined || !nodeProcess();
  const parse = (answer: unknown) => new native.Target(targetText(answer), overWebSocket);
  const invite = typeof target === "function" ? target : undefined;
  let key: native.Key | undefined;
  let parsed: native.Target | undefined;
  try {
    if (invite) {
      key = stored ? await stored.load(true) : native.Key.fresh();
      const [id, { signal }] = [key.id(), options];
      parsed = await withRetries(async () => parse(await abortable(invite(id), signal)), signal);
    } else {
      parsed = parse(target);
    }
    key ??= await stored?.load(!parsed.isInvitation());
    // The node takes the key over, also if it fails.
    const own = key ?? parsed.key();
    key = undefined;
    const node = new native.Node(parsed, own, resendFor, probeEvery, unsealed, !!stored, !!invite);
    const [id, engine] = [node.id(), new Engine(node, parsed, options.WebSocket)];
    if (invite) renew(engine, () => invite(id), parse);
    return engine;
  } finally {
    key?.free();
    parsed?.free();
  }
}

/** Repeats the request for the first invitation, so that a site's brief failure ends no page. */
async function withRetries<T>(request: () => Promise<T>, signal?: AbortSignal): Promise<T> {
  for (const pause of RETRY_PAUSES_MS) {
    try {
      return await request();
    } catch {
      signal?.throwIfAborted();
      await abortable(new Promise((resolve) => setTimeout(resolve, pause)), signal);
    }
  }
  return request();
}

/** @internal */
export function targetText(target: unknown): string {
  if (typeof target === "string") return target;
  if (target instanceof Uint8Array) return decodeText(target);
  // A promise, a `Response` or a `URL` would look like an empty invitation.
  const type = Object.prototype.toString.call(target).slice("[object ".length, -1);
  if (type === "Object") return JSON.stringify(target);
  const allowed = "an address as a string, an invitation, or a function that returns one";
  throw invalid(`the target's type is ${type}; it must be ${allowed}`);
}

function watchLinks(engine: Engine, onLinks: (links: Link[]) => void): void {
  let last = "";
  engine.afterTurn.push(() => {
    const links = engine.links();
    const state = JSON.stringify(links);
    // An exception of the program must not end the turn.
    if (state !== last) queueMicrotask(() => onLinks(links));
    last = state;
  });
}

function abortable<T>(result: T | Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal?.reason as Error);
    const stopWatching = onAbort(signal, abort);
    if (signal?.aborted) abort();
    void Promise.resolve(result).then(resolve, reject).finally(stopWatching);
  });
}
