/** Checks the arguments of programs without types, before the module sees them. */

import { invalid } from "./errors.js";
import { refuseSecret } from "./native.js";

/** Refuses an unknown option, because a misspelt one would silently have no effect. */
export function checkOptions(options: unknown, names: readonly string[]): void {
  if (typeof options !== "object" || options === null) {
    throw invalid(`pass an object with the options ${names.join(", ")}`);
  }
  for (const name in options) {
    if (!names.includes(name)) throw invalid(`unknown option ${name}; use ${names.join(", ")}`);
  }
  const { signal } = options as { signal?: Partial<AbortSignal> | null };
  if (signal !== undefined && !signal?.throwIfAborted)
    throw invalid("signal must be an AbortSignal");
}

export function text(name: string, value: unknown): string {
  if (typeof value !== "string") throw invalid(`${name} must be a string`);
  if (value.isWellFormed()) return value;
  throw invalid(`${name} has a lone surrogate; remove it`);
}

export function texts(name: string, value: unknown): string[] | undefined {
  if (value === undefined) return value;
  if (!Array.isArray(value)) throw invalid(`${name} must be an array of strings`);
  return Array.from(value, (item) => text(`each item of ${name}`, item));
}

/** The name of an entry in the store. The module must be loaded. */
export function entryName(name: string, value: unknown): string {
  if (value === "") throw invalid(`${name} is empty; choose a name, or leave the option out`);
  const entry = text(name, value);
  refuseSecret(entry);
  return entry;
}

export function checkStore(store: unknown): void {
  const methods = store as Partial<Record<string, unknown>> | null;
  if (["get", "set", "lock"].every((name) => typeof methods?.[name] === "function")) return;
  throw invalid("store must be an object with the methods get, set and lock");
}

export function bytes(name: string, value: unknown): Uint8Array {
  if (value instanceof Uint8Array) return value;
  throw invalid(`${name} must be a Uint8Array`);
}

/** Unlike `instanceof`, this also holds for a date of another frame, or under Jest. */
export function isDate(value: unknown): value is Date {
  return Object.prototype.toString.call(value) === "[object Date]";
}

export function flag(name: string, value: unknown): boolean {
  if (value === undefined || typeof value === "boolean") return value ?? false;
  throw invalid(`${name} must be true or false`);
}

export function millis(name: string, value: unknown): number | undefined {
  if (value === undefined || (typeof value === "number" && value >= 0 && value < Infinity)) {
    return value;
  }
  throw invalid(`${name} must be a number of milliseconds, finite and not negative`);
}
