/** The calls of one node that wait. */

/** Returns `undefined` until the call has a result. It takes that result only when it returns it. */
export type Attempt<T> = () => T | undefined;

interface Waiter {
  attempt(): void;
  reject(error: unknown): void;
}

export class Waiters {
  readonly #all = new Set<Waiter>();

  /** Waits until `attempt` returns something or throws. After an abort, it is not called again. */
  add<T>(attempt: Attempt<T>, signal: AbortSignal | undefined): Promise<T> {
    return new Promise((resolve, reject) => {
      const abort = () => waiter.reject(signal?.reason);
      const remove = () => {
        this.#all.delete(waiter);
        signal?.removeEventListener("abort", abort);
      };
      const waiter: Waiter = {
        attempt() {
          const result = attempt();
          if (result === undefined) return;
          remove();
          resolve(result);
        },
        reject(error) {
          remove();
          reject(error);
        },
      };
      signal?.throwIfAborted();
      signal?.addEventListener("abort", abort);
      this.#all.add(waiter);
    });
  }

  /** Repeats every attempt, oldest first. Returns whether a call has ended. */
  retry(): boolean {
    const before = this.#all.size;
    for (const waiter of this.#all) {
      try {
        waiter.attempt();
      } catch (error) {
        waiter.reject(error);
      }
    }
    return this.#all.size < before;
  }

  rejectAll(error: unknown): void {
    for (const waiter of this.#all) waiter.reject(error);
  }
}
