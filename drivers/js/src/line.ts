/**
 * Keeps one promise for each call of `send` and `submit`. The module keeps their order, and decides
 * how long they wait.
 */

import { onAbort } from "./abort.js";
import type { Engine } from "./engine.js";
import { TidingsError } from "./errors.js";
import { onExit } from "./host.js";
import type { StoredKey } from "./key.js";

/** The most calls that may wait. */
const MAX_WAITING = 100_000;

/** The number of subscribers, or `null` for a submission and for a fact that nobody wanted. */
type Result = number | null;

interface Call {
  readonly isSend: boolean;
  readonly stopWatching: () => void;
  readonly resolve: (result: Result) => void;
  readonly reject: (error: unknown) => void;
}

export class Line {
  readonly #engine: Engine;
  readonly #key: StoredKey | undefined;
  /** By the numbers that the module has given them. */
  readonly #calls = new Map<number, Call>();
  /** Why an epoch was last not stored. */
  #storeFailure: unknown;
  /** Call it once `close` has reported the failures. */
  readonly stopWatchingExit = onExit(() => this.#unanswered());

  constructor(engine: Engine, key: StoredKey | undefined) {
    this.#engine = engine;
    this.#key = key;
    engine.takeResults = () => this.#takeResults();
    engine.afterTurn.push(() => {
      if (engine.isRunning) return;
      for (const number of this.#calls.keys()) this.#take(number)?.reject(engine.end());
    });
  }

  /** Calls `offer` at once, which returns the number of a call that must wait. */
  async enter(
    offer: () => number | undefined,
    isSend: boolean,
    signal: AbortSignal | undefined,
  ): Promise<Result> {
    const engine = this.#engine;
    try {
      signal?.throwIfAborted();
      if (this.#calls.size >= MAX_WAITING) {
        const message = `${String(MAX_WAITING)} publications wait for room; await some of them`;
        throw new TidingsError("refused", message, { reason: "too_many_waiting" });
      }
      engine.wake();
      const number = offer();
      return number === undefined ? null : await this.#wait(number, isSend, signal);
    } finally {
      // A loop of calls yields only here, because a call without its place could be overtaken.
      if (engine.mustYield) await engine.until(() => null);
    }
  }

  #wait(number: number, isSend: boolean, signal: AbortSignal | undefined): Promise<Result> {
    return new Promise((resolve, reject) => {
      const abort = () => {
        // A call that has its result keeps it, so an aborted `submit` has sent nothing.
        if (this.#engine.node.withdraw(number)) this.#take(number)?.reject(signal?.reason);
        this.#engine.wake();
      };
      this.#calls.set(number, { isSend, stopWatching: onAbort(signal, abort), resolve, reject });
    });
  }

  #takeResults(): void {
    const engine = this.#engine;
    const results = engine.node.takeResults() as unknown[];
    for (let at = 0; at < results.length; at += 3) {
      const call = this.#take(results[at] as number);
      if (results[at + 1]) call?.resolve(results[at + 2] as Result);
      else call?.reject(results[at + 2] ?? this.#storeFailure);
    }
    if (engine.node.wantsEpochs()) void this.#storeEpochs();
  }

  async #storeEpochs(): Promise<void> {
    const engine = this.#engine;
    try {
      await this.#key?.reserve(engine);
    } catch (error) {
      this.#storeFailure = error;
      if (engine.isRunning) engine.node.epochsFailed();
    }
    engine.wake();
  }

  #take(number: number): Call | undefined {
    const call = this.#calls.get(number);
    this.#calls.delete(number);
    call?.stopWatching();
    return call;
  }

  /** The facts that no station has accepted, and of which no call has told the program. */
  #unanswered(): number {
    const sends = [...this.#calls.values()].filter((call) => call.isSend).length;
    return this.#engine.isRunning ? sends + this.#engine.node.unreported() : 0;
  }
}
