/** The calls of one node that wait. */

import { onAbort } from "./abort.js";

/** Returns `undefined` until the call has a result. It takes that result only when it returns it. */
export type Attempt<T> = () => T | undefined;

interface Waiter {
  /** Returns whether it has resolved the call. */
  readonly attempt: () => boolean;
  readonly reject: (error: unknown) => void;
  readonly stopWatching: () => void;
}

export class Waiters {
  readonly #all = new Set<Waiter>();

  /** Waits until `attempt` returns something or throws. After an abort, it is not called again. */
  add<T>(attempt: Attempt<T>, signal: AbortSignal | undefined): Promise<T> {
    return new Promise((resolve, reject) => {
      signal?.throwIfAborted();
      const waiter: Waiter = {
        attempt() {
          const result = attempt();
          if (result !== undefined) resolve(result);
          return result !== undefined;
        },
        reject,
        stopWatching: onAbort(signal, () => this.#fail(waiter, signal?.reason)),
      };
      this.#all.add(waiter);
    });
  }

  /** Repeats every attempt, oldest first. Returns whether a call has ended. */
  retry(): boolean {
    const before = this.#all.size;
    for (const waiter of this.#all) {
      try {
        if (waiter.attempt()) this.#remove(waiter);
      } catch (error) {
        this.#fail(waiter, error);
      }
    }
    return this.#all.size < before;
  }

  rejectAll(error: unknown): void {
    for (const waiter of this.#all) this.#fail(waiter, error);
  }

  #fail(waiter: Waiter, error: unknown): void {
    this.#remove(waiter);
    waiter.reject(error);
  }

  #remove(waiter: Waiter): void {
    this.#all.delete(waiter);
    waiter.stopWatching();
  }
}
