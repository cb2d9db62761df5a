/** A key in a store, and its epochs. The module's endpoint chooses the numbers. */

import type { Engine } from "./engine.js";
import { closed } from "./errors.js";
import * as native from "./native.js";
import { Entry, type Store } from "./store.js";

export class StoredKey {
  readonly #key: Entry;
  readonly #epochs: Entry;
  /** Present once this node has the right to publish with the key. */
  #release: (() => void) | undefined;
  /** The reservation in progress. */
  #reserving: Promise<void> | undefined;

  constructor(store: Store, name: string) {
    this.#key = new Entry(store, name);
    this.#epochs = new Entry(store, `${name}.epoch`);
  }

  async load(mayCreate: boolean): Promise<native.Key> {
    const text = (await this.#key.get()) ?? (mayCreate ? await this.#create() : undefined);
    if (text === undefined) throw this.#key.error("it is missing; name the key that was invited");
    return native.Key.parse(this.#key.name, text);
  }

  async #create(): Promise<string> {
    const release = await this.#key.lock("try again");
    try {
      const found = await this.#key.get();
      if (found !== undefined) return found;
      // The epochs come first, so that no key exists without them.
      if ((await this.#epochs.get()) === undefined) await this.#epochs.set("0\n");
      const text = native.Key.freshText();
      await this.#key.set(text);
      return text;
    } finally {
      release();
    }
  }

  /** Stores the epoch that a publication waits for. The first call takes the lock. */
  reserve(engine: Engine): Promise<void> {
    return (this.#reserving ??= this.#reserve(engine).finally(() => {
      this.#reserving = undefined;
    }));
  }

  async #reserve(engine: Engine): Promise<void> {
    this.#release ??= await this.#epochs.lock("publish there, or give this node its own key");
    if (!engine.isRunning) throw closed("node");
    const stored = await this.#epochs.get();
    if (stored === undefined) {
      throw this.#epochs.error("it is missing; a publisher needs it, so copy it with the key");
    }
    await this.#epochs.set(engine.node.reserveEpochs(this.#epochs.name, stored));
    engine.node.epochsKept();
  }

  /** Lets another node publish with the key. */
  async close(): Promise<void> {
    // The publication has got the failure.
    await this.#reserving?.catch(() => undefined);
    this.#release?.();
    this.#release = undefined;
  }
}
