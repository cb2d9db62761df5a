/** Checks the arguments of programs without types, before the module sees them. */

import { invalid } from "./errors.js";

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
  if (typeof value === "string" && value.isWellFormed()) return value;
  throw invalid(`${name} must be a string without lone surrogates`);
}

export function bytes(name: string, value: unknown): Uint8Array {
  if (value instanceof Uint8Array) return value;
  throw invalid(`${name} must be a Uint8Array`);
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
