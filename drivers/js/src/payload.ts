/** Checks a value before it is sent. `rust/payload.rs` encodes the result. */

import { isDate } from "./arguments.js";
import { TidingsError } from "./errors.js";
import { Cbor } from "./items.js";

/** Ends the walk of a value that contains itself. The core has the exact limit. */
const MAX_DEPTH = 100;

/** Returns the value with a `Map` in place of each object. An error names the faulty part. */
export function encodable(value: unknown, keys: unknown[] = []): unknown {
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
  if (Array.isArray(value)) return Array.from(value, (item, at) => part(item ?? null, keys, at));
  if (isDate(value)) {
    if (!Number.isNaN(value.getTime())) return value.toISOString();
    throw refuse(keys, "it is an invalid Date; use null or a string");
  }
  const map = new Map<unknown, unknown>();
  for (const [key, item] of entries(value, keys)) {
    if (typeof key !== "string" && typeof key !== "bigint" && !Number.isSafeInteger(key)) {
      throw refuse(keys, "a key is neither a string nor an integer; convert it");
    }
    if (item !== undefined) map.set(encodable(key, keys), part(item, keys, key));
  }
  return map;
}

function part(value: unknown, keys: unknown[], key: unknown): unknown {
  keys.push(key);
  const result = encodable(value, keys);
  keys.pop();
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
