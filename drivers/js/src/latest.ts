/// <reference lib="esnext.disposable" preserve="true" />

import { checkOptions, text } from "./arguments.js";
import type { Engine } from "./engine.js";
import type { Fact, Notice, Payload } from "./items.js";
import type * as native from "./native.js";
import { Opaque } from "./opaque.js";
import { iterate, type Parts } from "./parts.js";
import type { Sources } from "./reader.js";
import type { Abortable } from "./types.js";

export interface LatestOptions {
  /** Whose publications to accept. */
  sources: Sources;
  /** With `false`, `latest` returns the view at once, and it is empty until it has loaded. */
  wait?: boolean | undefined;
  /** Closes the view. A wait for a change then rejects with the signal's reason. */
  signal?: AbortSignal | undefined;
}

/** Only a `live` view is up to date. Any other keeps its values, and tries to become live again. */
export type Status = "loading" | "live" | "offline" | "refused";

/** What has happened to a view. After a `loss`, it may lack a value that the station has. */
export type Change<T = Payload> =
  | { readonly kind: "set"; readonly topic: string; readonly fact: Fact<T> }
  | { readonly kind: "removed"; readonly topic: string }
  | { readonly kind: "loss"; readonly notice: Notice }
  | { readonly kind: "status"; readonly status: Status };

/**
 * A view of the current value of each topic. It stays up to date whether or not the program takes
 * its changes. `for await` yields those, and leaving the loop early closes the view.
 */
export class Latest<T = Payload>
  extends Opaque
  implements AsyncIterable<Change<T>>, AsyncDisposable
{
  readonly #engine: Engine;
  readonly #parts: Parts;
  readonly #signal: AbortSignal | undefined;
  #view: native.Latest | undefined;
  /** A page may still render a view that has closed. */
  #valuesAtClose = new Map<string, Fact<T>>();

  /** @internal */
  constructor(engine: Engine, parts: Parts, view: native.Latest, signal: AbortSignal | undefined) {
    super();
    this.#engine = engine;
    this.#parts = parts;
    this.#view = view;
    this.#signal = signal;
    parts.add(this, signal);
  }

  /** A station that falls silent shows as `offline` within 15 s. */
  get status(): Status {
    return (this.#view?.status() ?? "offline") as Status;
  }

  /** Why the view is refused, or why its loading is delayed, as a code such as `not_allowed`. */
  get reason(): string | undefined {
    return this.#view?.reason();
  }

  /** The topics whose newest fact the sources refuse. They keep the value that they had. */
  get refused(): string[] {
    return (this.#view?.refused() ?? []) as string[];
  }

  /** The topic's value, or `undefined` if it was never set, was cleared or has expired. */
  get(topic: string): Fact<T> | undefined {
    text("the topic", topic);
    if (!this.#view) return this.#valuesAtClose.get(topic);
    return this.#view.get(topic) as Fact<T> | undefined;
  }

  /** All values, ordered by topic. Each call decodes them anew. */
  values(): Fact<T>[] {
    if (!this.#view) return [...this.#valuesAtClose.values()];
    return this.#view.values() as Fact<T>[];
  }

  /**
   * Returns the next change, or `undefined` once the view is closed. The first values count as
   * changes. A topic that has changed several times meanwhile comes once, with its current value.
   */
  async changed(options: Abortable = {}): Promise<Change<T> | undefined> {
    checkOptions(options, ["signal"]);
    const take = () => {
      this.#signal?.throwIfAborted();
      return this.#view ? (this.#view.take() as Change<T> | null | undefined) : null;
    };
    return (await this.#engine.until(take, options.signal)) ?? undefined;
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<Change<T>> {
    return iterate(this, () => this.changed());
  }

  /** Ends the view and its loops. It keeps its last values, and is `offline` from then on. */
  close(): Promise<void> {
    this.#valuesAtClose = new Map(this.values().map((fact) => [fact.topic, fact]));
    this.#view?.free();
    this.#view = undefined;
    this.#parts.remove(this);
    this.#engine.wake();
    return Promise.resolve();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
