/// <reference lib="esnext.disposable" preserve="true" />

import { bytes, checkOptions, flag, millis, text } from "./arguments.js";
import type { Engine } from "./engine.js";
import { closed } from "./errors.js";
import { yieldTask } from "./host.js";
import type { Payload } from "./items.js";
import type { StoredKey } from "./key.js";
import { Latest, type LatestOptions } from "./latest.js";
import { Line } from "./line.js";
import * as native from "./native.js";
import { Opaque } from "./opaque.js";
import { Parts } from "./parts.js";
import { flatten } from "./payload.js";
import { Presence } from "./presence.js";
import { Reader, type ReadOptions } from "./reader.js";
import { type ServeOptions, Service } from "./service.js";
import type { Store } from "./store.js";
import type { Abortable, Link } from "./types.js";
import type { ViewOptions } from "./view.js";

export interface SendOptions extends Abortable {
  /**
   * Makes the publication a job for one reader with `worker`, and fails if there is none. A job is
   * accepted once a worker's program has it, so a worker must `submit` to its own pool.
   */
  anycast?: boolean | undefined;
  /** How long the publication stays valid after the call, in milliseconds. At most an hour. */
  ttl?: number | undefined;
}

export interface CallOptions extends Abortable {
  /** How long to wait for the reply, in milliseconds. */
  timeout?: number | undefined;
}

export interface CloseOptions {
  /** How long to wait for outcomes, in milliseconds. Default: a minute, or more on a slow link. */
  timeout?: number | undefined;
}

/** A station's acceptance. */
export interface Accepted {
  /** `false` if nobody had subscribed, and the station does not keep the realm. */
  readonly routed: boolean;
  /** The highest number of matching subscriptions at any one station. */
  readonly subscribers: number;
}

/** A running node, from `open`. Under Node, it keeps the process alive until {@link close}. */
export class Node extends Opaque implements AsyncDisposable {
  /** The node's id, as 64 hex digits. */
  readonly id: string;
  readonly #engine: Engine;
  readonly #store: Store;
  readonly #key: StoredKey | undefined;
  readonly #line: Line;
  readonly #parts = new Parts();
  #closing: Promise<void> | undefined;

  /** @internal */
  constructor(engine: Engine, store: Store, key: StoredKey | undefined) {
    super();
    this.id = engine.node.id();
    this.#engine = engine;
    this.#store = store;
    this.#key = key;
    this.#line = new Line(engine, key);
  }

  /** The state of the link to each station. */
  get links(): Link[] {
    return this.#engine.links();
  }

  /** The time by which the node dates facts. It differs from `new Date()` if that is wrong. */
  now(): Date {
    return new Date(this.#engine.node.now());
  }

  /**
   * Publishes a value, and waits until a station has accepted it. It waits out an absent station.
   *
   * It rejects with `not_accepted` if the publication was refused or its outcome is unknown. After
   * any other error, nothing was sent. An aborted call may have sent.
   */
  async send(topic: string, payload: unknown, options: SendOptions = {}): Promise<Accepted> {
    if (this.#refusesCalls) return rejectAsClosed();
    return accepted(await this.#offer(topic, payload, options, false));
  }

  /**
   * Removes a topic's value from every {@link latest} view that accepts this node. Readers get a
   * fact whose payload is `null`. The call waits and rejects like {@link send}.
   */
  async clear(topic: string, options: Abortable = {}): Promise<Accepted> {
    checkOptions(options, ["signal"]);
    if (this.#refusesCalls) return rejectAsClosed();
    const offer = () => this.#engine.node.clear(text("the topic", topic));
    return accepted(await this.#line.enter(offer, true, options.signal));
  }

  /**
   * Like {@link send}, but waits only for room, so that publications share signatures and frames.
   * {@link flush} or {@link close} reports the outcomes. After an error, nothing was sent.
   */
  async submit(topic: string, payload: unknown, options: SendOptions = {}): Promise<void> {
    if (this.#refusesCalls) return rejectAsClosed();
    await this.#offer(topic, payload, options, true);
  }

  /** Waits for the outcome of everything submitted so far. Each failure is reported once. */
  async flush(options: Abortable = {}): Promise<void> {
    checkOptions(options, ["signal"]);
    if (this.#refusesCalls) return rejectAsClosed();
    await this.#engine.run(this.#engine.node.flush(), options.signal);
  }

  /** Returns a reader once a station has accepted it. Nothing checks that payloads are a `T`. */
  read<T = Payload>(filter: string, options: ReadOptions): Promise<Reader<T>>;
  /** Returns a reader once a station has accepted it. */
  read(filter: string, options: ReadOptions): Promise<Reader>;
  async read(filter: string, options: ReadOptions): Promise<Reader> {
    if (this.#closing) return rejectAsClosed();
    return Reader.start(
      this.#engine,
      this.#parts,
      this.#store,
      text("the filter", filter),
      options,
    );
  }

  /**
   * Returns a view of each topic's current value, by default once it has loaded them. It rejects
   * like {@link read}. Nothing checks that payloads are a `T`.
   */
  async latest<T = Payload>(filter: string, options: LatestOptions): Promise<Latest<T>> {
    checkOptions(options, ["sources", "wait", "signal"]);
    if (this.#closing) return rejectAsClosed();
    const [engine, { sources, signal }] = [this.#engine, options];
    const waits = options.wait === undefined || flag("wait", options.wait);
    const step = native.Latest.start(engine.node, text("the filter", filter), sources, waits);
    return new Latest(engine, this.#parts, await engine.run(step, signal), signal);
  }

  /**
   * Returns a view of which members of a private realm are connected, by default once it has loaded
   * them. It rejects with `refused` and the reason `not_permitted` unless the stations'
   * `--presence` includes this node, or `not_supported` if they lack presence. A pass must name
   * `REALM/_presence`.
   */
  async presence(realm: string, options: ViewOptions = {}): Promise<Presence> {
    checkOptions(options, ["wait", "signal"]);
    if (this.#closing) return rejectAsClosed();
    const [engine, { signal }] = [this.#engine, options];
    const waits = options.wait === undefined || flag("wait", options.wait);
    const step = native.Presence.start(engine.node, text("the realm", realm), waits);
    return new Presence(engine, this.#parts, await engine.run(step, signal), signal);
  }

  /** Sends an encrypted request to the node with the id `target`, and returns the reply. */
  async call(
    realm: string,
    target: string,
    procedure: string,
    body: Uint8Array = new Uint8Array(),
    options: CallOptions = {},
  ): Promise<Uint8Array> {
    checkOptions(options, ["timeout", "signal"]);
    if (this.#refusesCalls) return rejectAsClosed();
    const step = native.call(
      this.#engine.node,
      text("the realm", realm),
      text("the target", target),
      text("the procedure", procedure),
      bytes("the body", body),
      millis("timeout", options.timeout),
    );
    return this.#engine.run(step, options.signal);
  }

  /** Offers a procedure, and returns once a station passes its calls on. The signal closes it. */
  async serve(realm: string, procedure: string, options: ServeOptions = {}): Promise<Service> {
    checkOptions(options, ["sources", "signal"]);
    if (this.#closing) return rejectAsClosed();
    const [engine, { signal }] = [this.#engine, options];
    const step = native.Service.start(
      engine.node,
      text("the realm", realm),
      text("the procedure", procedure),
      options.sources,
    );
    return new Service(engine, this.#parts, await engine.run(step, signal), signal);
  }

  /**
   * Waits for the outcomes of all publications, and closes the node with its readers and services.
   * It rejects like {@link flush}, or with `unread_jobs` if a worker still held jobs that a station
   * had pushed to it. The node is closed all the same.
   *
   * The node stops serving at once, and the callers of requests that you have not taken get
   * `no_responder`. Your handlers have 5 s to answer the requests that they hold, and may still
   * send meanwhile. The node then fails those requests, refuses new calls, and waits for each
   * reply. Without any link, it waits at most 5 s for an earlier {@link send}. All calls of `close`
   * get the same result, and the earliest `timeout` counts.
   */
  async close(options: CloseOptions = {}): Promise<void> {
    checkOptions(options, ["timeout"]);
    const timeout = millis("timeout", options.timeout);
    if (this.#engine.isRunning) this.#engine.node.beginFinish(timeout);
    this.#engine.wake();
    return (this.#closing ??= this.#close());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    const [engine, failures] = [this.#engine, [] as unknown[]];
    try {
      await engine.until(() => engine.node.pollFinish());
    } catch (error) {
      failures.push(error);
    }
    this.#line.stopWatchingExit();
    await engine.close().catch((error: unknown) => failures.push(error));
    failures.push(...(await this.#parts.close()));
    await this.#key?.close();
    if (failures.length > 0) throw failures[0];
  }

  /** Handlers may still make calls while a closing node waits for their replies. */
  get #refusesCalls(): boolean {
    return !!this.#closing && !(this.#engine.isRunning && this.#engine.node.takesCalls());
  }

  #offer(topic: string, payload: unknown, options: SendOptions, isSubmission: boolean) {
    checkOptions(options, ["anycast", "ttl", "signal"]);
    const offer = () => {
      const node = this.#engine.node;
      text("the topic", topic);
      const flat = flatten(payload);
      return node.offer(
        topic,
        flat.items,
        flat.text,
        flat.others,
        flag("anycast", options.anycast),
        millis("ttl", options.ttl),
        isSubmission,
      );
    };
    return this.#line.enter(offer, !isSubmission, options.signal);
  }
}

function accepted(subscribers: number | null): Accepted {
  return { routed: subscribers !== null, subscribers: subscribers ?? 0 };
}

/** Yields first, because a loop that repeats its call would otherwise keep `close` from ending. */
async function rejectAsClosed(): Promise<never> {
  await yieldTask();
  throw closed("node");
}
