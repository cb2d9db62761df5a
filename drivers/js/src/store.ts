import { messageOf, TidingsError } from "./errors.js";

/**
 * Keeps keys, epochs and positions between runs, as texts under names.
 *
 * The default is IndexedDB with Web Locks in a browser, and files under Node.
 */
export interface Store {
  /** Returns `undefined` only if the entry does not exist. */
  get(name: string): Promise<string | undefined>;
  /** Replaces the entry, atomically and durably. */
  set(name: string, text: string): Promise<void>;
  /**
   * Takes the lock of this name, and returns the function that releases it. Returns `undefined`
   * if it is taken. A lock must end with its page or process.
   */
  lock(name: string): Promise<(() => void) | undefined>;
}

/** How long to try for a lock. After a reload, the former page may still have it. */
const LOCK_MS = 2000;
const LOCK_PAUSE_MS = 100;

/**
 * One entry of a store. Its errors name the entry.
 * @internal
 */
export class Entry {
  readonly #store: Store;
  readonly name: string;

  constructor(store: Store, name: string) {
    this.#store = store;
    this.name = name;
  }

  async get(): Promise<string | undefined> {
    const text: unknown = await this.#attempt("read", () => this.#store.get(this.name));
    if (text === undefined || typeof text === "string") return text;
    throw this.error("the store has returned no string; return undefined for a missing entry");
  }

  set(text: string): Promise<void> {
    return this.#attempt("write", () => this.#store.set(this.name, text));
  }

  /** `advice` is the next step if the lock is taken. */
  async lock(advice: string): Promise<() => void> {
    for (const end = performance.now() + LOCK_MS; ;) {
      const isLast = performance.now() >= end;
      const release = await this.#attempt("lock", () => this.#store.lock(this.name));
      if (release) return release;
      if (isLast) break;
      await new Promise((resolve) => setTimeout(resolve, LOCK_PAUSE_MS));
    }
    throw this.error(`another tab, process or reader is using it; ${advice}`, { reason: "in_use" });
  }

  error(why: string, details?: object): TidingsError {
    return new TidingsError("store_failed", `cannot use ${this.name}: ${why}`, details);
  }

  async #attempt<T>(verb: string, call: () => Promise<T>): Promise<T> {
    try {
      return await call();
    } catch (error) {
      const message = `cannot ${verb} ${this.name} (${messageOf(error)}); check the store`;
      throw new TidingsError("store_failed", message, {}, error);
    }
  }
}
