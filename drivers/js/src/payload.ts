/** Checks a value before it is sent. `rust/payload.rs` encodes the result. */

import { isDate } from "./arguments.js";
import { TidingsError } from "./errors.js";
import { Cbor } from "./items.js";

// The core has the exact limits. These end the walk of a value that contains itself or is far too
// large, before the value is copied.
const MAX_DEPTH = 100;
const MAX_ITEMS = 131_008;
const MAX_BYTES = 16 << 20;

/** The way to the present part, and how much came before it. */
interface Walk {
  keys: unknown[];
  items: number;
  bytes: number;
}

/** Returns the value with a `Map` in place of each object. An error names the faulty part. */
export function encodable(value: unknown): unknown {
  const walk = { keys: [], items: 0, bytes: 0 };
  if (!(value instanceof Cbor)) return convert(value, walk);
  count(value, walk);
  return value;
}

function count(value: unknown, walk: Walk): void {
  if (typeof value === "string" || value instanceof Uint8Array) walk.bytes += value.length;
  if (walk.bytes > MAX_BYTES) throw refuse([], "it has over 16 MiB; send it in parts");
  walk.items += 1;
  if (walk.items > MAX_ITEMS) throw refuse([], `it has over ${MAX_ITEMS} items; send it in parts`);
}

function convert(value: unknown, walk: Walk): unknown {
  const keys = walk.keys;
  count(value, walk);
  switch (typeof value) {
    case "boolean":
      return value;
    case "number":
      if (Number.isFinite(value)) return value;
      throw refuse(keys, `it is ${String(value)}; use null or a string`);
    case "bigint":
      if (BigInt.asIntN(64, value) === value) return value;
      throw refuse(keys, "it does not fit in 64 signed bits; send it as a string or as bytes");
    case "string":
      if (value.isWellFormed()) return value;
      throw refuse(keys, "it has a lone surrogate; send it as bytes");
  }
  if (value === null || (value instanceof Uint8Array && !(value instanceof Cbor))) return value;
  if (keys.length > MAX_DEPTH) throw refuse([], "it contains itself, or is nested too deeply");
  // `undefined` and dates become what `JSON.stringify` makes of them.
  if (Array.isArray(value)) return Array.from(value, (item, at) => part(item ?? null, walk, at));
  if (isDate(value)) {
    if (!Number.isNaN(value.getTime())) return value.toISOString();
    throw refuse(keys, "it is an invalid Date; use null or a string");
  }
  const map = new Map<unknown, unknown>();
  for (const [key, item] of entries(value, keys)) {
    if (typeof key !== "string" && typeof key !== "bigint" && !Number.isSafeInteger(key)) {
      throw refuse(keys, "a key is neither a string nor an integer; convert it");
    }
    if (item !== undefined) map.set(convert(key, walk), part(item, walk, key));
  }
  return map;
}

function part(value: unknown, walk: Walk, key: unknown): unknown {
  walk.keys.push(key);
  const result = convert(value, walk);
  walk.keys.pop();
  return result;
}

function entries(value: unknown, keys: unknown[]): Iterable<[unknown, unknown]> {
  if (value instanceof Map) return value;
  let type: string = typeof value;
  if (typeof value === "object" && value !== null) {
    // An object of another frame has another `Object.prototype`.
    const prototype = Object.getPrototypeOf(value) as object | null;
    if (prototype === null || Object.getPrototypeOf(prototype) === null) {
      return Object.entries(value);
    }
    type = prototype.constructor.name;
  }
  const allowed = "boolean, number, bigint, string, Date, Uint8Array, array, Map or plain object";
  throw refuse(keys, `its type is ${type}; use null, a ${allowed}`);
}

function refuse(keys: unknown[], why: string): TidingsError {
  const show = (key: unknown) => (typeof key === "string" ? JSON.stringify(key) : String(key));
  const path = `payload${keys.map((key) => `[${show(key)}]`).join("")}`;
  return new TidingsError("bad_payload", `cannot send ${path}: ${why}`, { path });
}
