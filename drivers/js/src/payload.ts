/** Checks and flattens a value before it is sent. `rust/payload.rs` encodes the result. */

import { isDate } from "./arguments.js";
import { TidingsError } from "./errors.js";
import { ARRAY, BOOLEAN, type Flat, MAP, NULL, NUMBER, OTHER, TEXT } from "./flat.js";
import { Cbor } from "./items.js";

// The core has the exact limits. These end the walk of a value that contains itself or is far too
// large, before the value is copied.
const MAX_DEPTH = 100;
const MAX_ITEMS = 131_008;
const MAX_BYTES = 16 << 20;

/** The flat form so far, the way to the present part, and the length of the strings before it. */
interface Walk extends Flat {
  readonly keys: unknown[];
  bytes: number;
}

/** Returns the flat form, which for a `Cbor` has no items. An error names the faulty part. */
export function flatten(value: unknown): Flat {
  const walk: Walk = { items: [], text: "", others: [], keys: [], bytes: 0 };
  if (value instanceof Cbor) {
    count(value, walk);
    walk.others.push(value);
  } else add(value, walk);
  return walk;
}

function count(value: unknown, walk: Walk): void {
  if (typeof value === "string" || value instanceof Uint8Array) walk.bytes += value.length;
  if (walk.bytes > MAX_BYTES) throw refuse([], "it has over 16 MiB; send it in parts");
  if (walk.items.length < 2 * MAX_ITEMS) return;
  throw refuse([], `it has over ${MAX_ITEMS} items; send it in parts`);
}

function add(value: unknown, walk: Walk): void {
  const { items, keys } = walk;
  count(value, walk);
  if (typeof value === "string") {
    if (!value.isWellFormed()) throw refuse(keys, "it has a lone surrogate; send it as bytes");
    items.push(TEXT, value.length);
    walk.text += value;
  } else if (typeof value === "number") {
    if (!Number.isFinite(value)) throw refuse(keys, `it is ${String(value)}; use null or a string`);
    items.push(NUMBER, value);
  } else if (typeof value === "boolean") {
    items.push(BOOLEAN, Number(value));
  } else if (value === null) {
    items.push(NULL, 0);
  } else if (typeof value === "bigint" && BigInt.asIntN(64, value) !== value) {
    throw refuse(keys, "it does not fit in 64 signed bits; send it as a string or as bytes");
  } else if (
    typeof value === "bigint" ||
    (value instanceof Uint8Array && !(value instanceof Cbor))
  ) {
    items.push(OTHER, walk.others.push(value) - 1);
  } else if (keys.length > MAX_DEPTH) {
    throw refuse([], "it contains itself, or is nested too deeply");
  } else if (Array.isArray(value)) {
    addArray(value, walk);
  } else if (isDate(value)) {
    if (Number.isNaN(value.getTime())) {
      throw refuse(keys, "it is an invalid Date; use null or a string");
    }
    add(value.toISOString(), walk);
  } else {
    addMap(value, walk);
  }
}

// In arrays and maps, `undefined` becomes what `JSON.stringify` makes of it.
function addArray(array: unknown[], walk: Walk): void {
  const lengthAt = walk.items.push(ARRAY, 0) - 1;
  let length = 0;
  for (const item of array) addPart(item ?? null, walk, length++);
  walk.items[lengthAt] = length;
}

function addMap(map: unknown, walk: Walk): void {
  const sizeAt = walk.items.push(MAP, 0) - 1;
  let size = 0;
  for (const [key, item] of entries(map, walk.keys)) {
    if (typeof key !== "string" && typeof key !== "bigint" && !Number.isSafeInteger(key)) {
      throw refuse(walk.keys, "a key is neither a string nor an integer; convert it");
    }
    if (item === undefined) continue;
    add(key, walk);
    addPart(item, walk, key);
    size += 1;
  }
  walk.items[sizeAt] = size;
}

function addPart(value: unknown, walk: Walk, key: unknown): void {
  walk.keys.push(key);
  add(value, walk);
  walk.keys.pop();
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
