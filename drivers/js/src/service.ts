/// <reference lib="esnext.disposable" preserve="true" />

import { bytes, checkOptions, text } from "./arguments.js";
import type { Engine } from "./engine.js";
import { closed, TidingsError } from "./errors.js";
import type * as native from "./native.js";
import { Opaque } from "./opaque.js";
import { iterate, type Parts } from "./parts.js";
import type { Sources } from "./reader.js";
import type { Abortable } from "./types.js";

export interface ServeOptions extends Abortable {
  /** Who may call. Default: `"members"` if the node trusts the realm's key, or else `"open"`. */
  sources?: Sources | undefined;
}

/** A procedure that a node serves. `for await` yields its requests, and leaving early closes it. */
export class Service extends Opaque implements AsyncIterable<Request>, AsyncDisposable {
  readonly #engine: Engine;
  readonly #parts: Parts;
  readonly #signal: AbortSignal | undefined;
  #service: native.Service | undefined;

  /** @internal */
  constructor(engine: Engine, parts: Parts, service: native.Service, signal?: AbortSignal) {
    super();
    this.#engine = engine;
    this.#parts = parts;
    this.#service = service;
    this.#signal = signal;
    parts.add(this, signal);
  }

  /** Returns the next request, or `undefined` once the service is closed. */
  async next(options: Abortable = {}): Promise<Request | undefined> {
    checkOptions(options, ["signal"]);
    const request = await this.#engine.until(() => {
      this.#signal?.throwIfAborted();
      return this.#service && this.#engine.isRunning ? this.#service.take() : null;
    }, options.signal);
    return request ? new Request(this.#engine, request) : undefined;
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<Request> {
    if (!this.#service) throw closed("service");
    return iterate(this, () => this.next());
  }

  /** Ends the service and its loops. */
  close(): Promise<void> {
    this.#service?.free();
    this.#service = undefined;
    this.#parts.remove(this);
    this.#engine.wake();
    return Promise.resolve();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}

/**
 * A call that awaits its answer. Call {@link reply} or {@link fail} once. With `using`, a handler
 * that throws fails the call, which would otherwise time out.
 */
export class Request extends Opaque implements Disposable {
  /** The node that signed the request. The service's sources accept it. */
  readonly caller: string;
  /** The name under which the caller was invited, if the service's sources look members up. */
  readonly name: string | undefined;
  readonly body: Uint8Array;
  readonly #engine: Engine;
  #request: native.Request | undefined;

  /** @internal */
  constructor(engine: Engine, request: native.Request) {
    super();
    this.caller = request.caller();
    this.name = request.name();
    this.body = request.body();
    this.#engine = engine;
    this.#request = request;
  }

  /** How many more milliseconds the caller waits, at most. It is 0 after the answer. */
  get timeLeft(): number {
    return this.#request?.timeLeft() ?? 0;
  }

  /**
   * Sends the reply, if need be on a later link. Returns `false` if the caller has given up, the
   * node is closed, or too many replies wait for a link.
   */
  reply(body: Uint8Array): boolean {
    bytes("the body", body);
    return this.#take().reply(body);
  }

  /** Fails the call. The caller's error has this `text`. */
  fail(reason: string): boolean {
    text("the reason", reason);
    return this.#take().fail(reason);
  }

  /** Fails the call, unless it is answered. */
  [Symbol.dispose](): void {
    if (this.#request) this.#take().free();
  }

  #take(): native.Request {
    const request = this.#request;
    if (!request) throw new TidingsError("closed", "the request is answered; answer it only once");
    this.#request = undefined;
    this.#engine.wake();
    return request;
  }
}
