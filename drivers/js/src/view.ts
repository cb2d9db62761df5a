/// <reference lib="esnext.disposable" preserve="true" />

import { checkOptions } from "./arguments.js";
import type { Engine } from "./engine.js";
import type * as native from "./native.js";
import { Opaque } from "./opaque.js";
import { iterate, type Parts } from "./parts.js";
import type { Abortable } from "./types.js";

export interface ViewOptions {
  /** With `false`, the call returns the view at once, and it is empty until it has loaded. */
  wait?: boolean | undefined;
  /** Closes the view. A wait for a change then rejects with the signal's reason. */
  signal?: AbortSignal | undefined;
}

/** Only a `live` view is up to date. Any other keeps its values, and tries to become live again. */
export type Status = "loading" | "live" | "offline" | "refused";

/**
 * A view with the values `V` and the changes `C`. It stays up to date whether or not the program
 * takes its changes. `for await` yields those, and leaving the loop early closes the view.
 */
export abstract class View<V, C> extends Opaque implements AsyncIterable<C>, AsyncDisposable {
  readonly #engine: Engine;
  readonly #parts: Parts;
  readonly #signal: AbortSignal | undefined;
  #view: native.Latest | native.Presence | undefined;
  /** A page may still render a view that has closed. */
  #valuesAtClose: V[] = [];
  #indexAtClose = new Map<string, V | undefined>();

  /** @internal */
  constructor(
    engine: Engine,
    parts: Parts,
    view: native.Latest | native.Presence,
    signal: AbortSignal | undefined,
  ) {
    super();
    this.#engine = engine;
    this.#parts = parts;
    this.#view = view;
    this.#signal = signal;
    parts.add(this, signal);
  }

  /** Whether the view is up to date. */
  get status(): Status {
    return (this.#view?.status() ?? "offline") as Status;
  }

  /** Why the view is refused, or why its loading is delayed, as a code such as `not_allowed`. */
  get reason(): string | undefined {
    return this.#view?.reason();
  }

  /** All values, ordered by topic or by name. Each call decodes them anew. */
  values(): V[] {
    return this.#view ? (this.#view.values() as V[]) : [...this.#valuesAtClose];
  }

  /**
   * Returns the next change, or `undefined` once the view is closed. The first values count as
   * changes. A value that has changed several times meanwhile comes once, as it is now.
   */
  async changed(options: Abortable = {}): Promise<C | undefined> {
    checkOptions(options, ["signal"]);
    const take = () => {
      this.#signal?.throwIfAborted();
      return this.#view ? (this.#view.take() as C | null | undefined) : null;
    };
    return (await this.#engine.until(take, options.signal)) ?? undefined;
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<C> {
    return iterate(this, () => this.changed());
  }

  /** Ends the view and its loops. It keeps its last values, and is `offline` from then on. */
  close(): Promise<void> {
    this.#valuesAtClose = this.values();
    this.#indexAtClose = this.index(this.#valuesAtClose);
    this.#view?.free();
    this.#view = undefined;
    this.#parts.remove(this);
    this.#engine.wake();
    return Promise.resolve();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** @internal */
  protected get openView(): native.Latest | native.Presence | undefined {
    return this.#view;
  }

  /** @internal */
  protected find(key: string): V | undefined {
    return this.#view ? (this.#view.get(key) as V | undefined) : this.#indexAtClose.get(key);
  }

  /**
   * The result of `find` for every key of these values.
   * @internal
   */
  protected abstract index(values: V[]): Map<string, V | undefined>;
}
