/** Offers publications in the order of the calls, also if the program awaits none of them. */

import type { Engine } from "./engine.js";
import { TidingsError } from "./errors.js";
import type { StoredKey } from "./key.js";
import type * as native from "./native.js";

/** The most calls that may wait for room. */
const MAX_WAITING = 100_000;

interface Offer {
  /** Absent for a call that only waits for the earlier ones. */
  readonly step: native.Step | undefined;
  readonly signal: AbortSignal | undefined;
  readonly abort: () => void;
  readonly resolve: (result: native.Step | null) => void;
  readonly reject: (error: unknown) => void;
}

export class Outbox {
  readonly #engine: Engine;
  readonly #key: StoredKey | undefined;
  readonly #waiting = new Set<Offer>();
  /** The offer that the node is being given. */
  #current: Offer | undefined;

  constructor(engine: Engine, key: StoredKey | undefined) {
    this.#engine = engine;
    this.#key = key;
  }

  /** Takes over a step of `native.Node.offer`, and returns its result. */
  offer(step: native.Step, signal?: AbortSignal): native.Step | null | Promise<native.Step | null> {
    let isQueued = false;
    try {
      signal?.throwIfAborted();
      if (!this.#current && !this.#engine.mustYield) {
        this.#engine.wake();
        const result = step.poll() as native.Step | null | undefined;
        if (result !== undefined) return result;
      }
      if (this.#waiting.size >= MAX_WAITING) {
        const message = `${String(MAX_WAITING)} publications wait for room; await some of them`;
        throw new TidingsError("refused", message, { reason: "too_many_waiting" });
      }
      isQueued = true;
      return this.#enqueue(step, signal);
    } finally {
      if (!isQueued) step.free();
    }
  }

  /** Waits until the node has taken or refused every earlier offer. */
  async drained(signal?: AbortSignal): Promise<void> {
    signal?.throwIfAborted();
    if (this.#current) await this.#enqueue(undefined, signal);
  }

  #enqueue(step: Offer["step"], signal: Offer["signal"]): Promise<native.Step | null> {
    return new Promise((resolve, reject) => {
      const abort = () => this.#drop(offer, signal?.reason);
      const offer: Offer = { step, signal, abort, resolve, reject };
      signal?.addEventListener("abort", abort);
      this.#waiting.add(offer);
      if (!this.#current) void this.#drain();
    });
  }

  async #drain(): Promise<void> {
    for (const offer of this.#waiting) {
      this.#current = offer;
      this.#remove(offer);
      try {
        offer.resolve(offer.step ? await this.#give(offer.step, offer.signal) : null);
      } catch (error) {
        offer.reject(error);
        // Each of the others would wait as long again, and for the same cause.
        if (error instanceof TidingsError && ["unreachable", "store_failed"].includes(error.code)) {
          for (const other of this.#waiting) if (other.step) this.#drop(other, error);
        }
      }
    }
    this.#current = undefined;
  }

  #give(step: native.Step, signal: Offer["signal"]): Promise<native.Step | null> {
    const [engine, key] = [this.#engine, this.#key];
    let reserving: Promise<void> | undefined;
    let failure: Error | undefined;
    return engine.run(step, signal, () => {
      if (failure) throw failure;
      if (!key || reserving || !engine.isRunning || !engine.node.wantsEpochs()) return;
      reserving = key
        .reserve(engine)
        .catch((error: unknown) => void (failure = error as Error))
        .finally(() => {
          reserving = undefined;
          engine.wake();
        });
    });
  }

  #drop(offer: Offer, error: unknown): void {
    this.#remove(offer);
    offer.step?.free();
    offer.reject(error);
  }

  #remove(offer: Offer): void {
    this.#waiting.delete(offer);
    offer.signal?.removeEventListener("abort", offer.abort);
  }
}
