import { text } from "./arguments.js";
import type { Fact, Notice, Payload } from "./items.js";
import type * as native from "./native.js";
import type { Sources } from "./reader.js";
import { type Status, View, type ViewOptions } from "./view.js";

export interface LatestOptions extends ViewOptions {
  /** Whose publications to accept. */
  sources: Sources;
}

/** What has happened to a view. After a `loss`, it may lack a value that the station has. */
export type Change<T = Payload> =
  | { readonly kind: "set"; readonly topic: string; readonly fact: Fact<T> }
  | { readonly kind: "removed"; readonly topic: string }
  | { readonly kind: "loss"; readonly notice: Notice }
  | { readonly kind: "status"; readonly status: Status };

/**
 * A {@link View} of the current value of each topic. If its station falls silent, the status is
 * `offline` within 15 s.
 */
export class Latest<T = Payload> extends View<Fact<T>, Change<T>> {
  /** The topics whose newest fact the sources refuse. They keep the value that they had. */
  get refused(): string[] {
    return ((this.openView as native.Latest | undefined)?.refused() ?? []) as string[];
  }

  /** The topic's value, or `undefined` if it was never set, was cleared or has expired. */
  get(topic: string): Fact<T> | undefined {
    return this.find(text("the topic", topic));
  }

  /** @internal */
  protected index(facts: Fact<T>[]): Map<string, Fact<T>> {
    return new Map(facts.map((fact) => [fact.topic, fact]));
  }
}
