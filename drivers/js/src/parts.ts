/** What readers, views and services share: they close with their node or their signal. */

import { onAbort } from "./abort.js";
import { messageOf, warn } from "./errors.js";

export interface Part {
  close(): Promise<void>;
}

/** The open readers, views and services of a node. */
export class Parts {
  readonly #open = new Map<Part, () => void>();

  /** Closes `part` when `signal` is aborted. */
  add(part: Part, signal: AbortSignal | undefined): void {
    const abort = () => void part.close().catch((error: unknown) => warn(messageOf(error)));
    this.#open.set(part, onAbort(signal, abort));
    if (signal?.aborted) abort();
  }

  remove(part: Part): void {
    this.#open.get(part)?.();
    this.#open.delete(part);
  }

  /** Closes all of them, and returns their failures. */
  async close(): Promise<unknown[]> {
    const results = await Promise.allSettled([...this.#open.keys()].map((part) => part.close()));
    return results.flatMap((one) => (one.status === "rejected" ? [one.reason as unknown] : []));
  }
}

/** Unlike a generator, the iterator goes on after an error. Leaving a loop early closes `part`. */
export function iterate<T>(
  part: Part,
  next: () => Promise<T | undefined>,
): AsyncIterableIterator<T> {
  return {
    async next() {
      const value = await next();
      return value === undefined ? { done: true, value } : { done: false, value };
    },
    async return() {
      await part.close();
      return { done: true, value: undefined };
    },
    [Symbol.asyncIterator]() {
      return this;
    },
  };
}
