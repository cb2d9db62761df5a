/** What the WebAssembly module imports. `rust/bridge.rs` declares it. Nothing here may throw. */

import { TidingsError, type ErrorCode } from "./errors.js";
import { Cbor, type Fact, type Notice, type Payload } from "./items.js";
import type { Change } from "./latest.js";
import type { Member, PresenceChange } from "./presence.js";
import type { Status } from "./view.js";

export { warn } from "./errors.js";
export { unflatten } from "./flat.js";
export type { Sockets } from "./sockets.js";

/** The last time that a `Date` can hold. */
const LAST_DATE = 8.64e15;

// The bytes of a fact are views of the module's memory, and valid only during the call.
export function newFact(
  topic: string,
  payload: Payload,
  cbor: Uint8Array,
  publisher: string,
  name: string | undefined,
  epoch: number | undefined,
  seq: number,
  publishedAt: number,
  flags: number,
): Fact {
  return {
    topic,
    payload,
    cbor: new Cbor(cbor),
    publisher,
    name,
    epoch,
    seq,
    publishedAt: date(publishedAt),
    late: (flags & 1) !== 0,
    historic: (flags & 2) !== 0,
    sealed: (flags & 4) !== 0,
    anycast: (flags & 8) !== 0,
  };
}

export function newNotice(line: string, text: string, isLoss: boolean): Notice {
  const fields = Object.entries(JSON.parse(line) as object).map(([name, value]): unknown[] => [
    name.replace(/_(.)/g, (_, letter: string) => letter.toUpperCase()),
    name === "from" || name === "to" || name === "until" ? date(value as number) : value,
  ]);
  return { ...(Object.fromEntries(fields) as Notice), isLoss, text };
}

export function newChange(kind: Change["kind"], subject: unknown): Change {
  switch (kind) {
    case "set":
      return { kind, topic: (subject as Fact).topic, fact: subject as Fact };
    case "removed":
      return { kind, topic: subject as string };
    case "loss":
      return { kind, notice: subject as Notice };
    case "status":
      return { kind, status: subject as Status };
  }
}

export function newMember(
  id: string,
  name: string | undefined,
  state: Member["state"],
  since: number,
  reason: string | undefined,
): Member {
  return { id, name, online: state === "online", state, since: date(since), reason };
}

export function newPresenceChange(kind: PresenceChange["kind"], subject: unknown): PresenceChange {
  if (kind === "status") return { kind, status: subject as Status };
  return { kind, member: subject as Member };
}

export function newError(code: ErrorCode, message: string, details: unknown[]): TidingsError {
  return new TidingsError(code, message, Object.fromEntries(pairs(details)) as object);
}

function pairs(items: unknown[]): [unknown, unknown][] {
  const entries: [unknown, unknown][] = [];
  for (let at = 0; at < items.length; at += 2) entries.push([items[at], items[at + 1]]);
  return entries;
}

function date(millis: number): Date {
  return new Date(Math.min(millis, LAST_DATE));
}
