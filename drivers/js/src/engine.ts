/** Gives a node its turns: after a call, on a socket's event, at its deadline, and on page events. */

import { closed, messageOf, TidingsError } from "./errors.js";
import { NextTask, nodeProcess, onPageEvents } from "./host.js";
import * as native from "./native.js";
import { Sockets, type SocketEvent } from "./sockets.js";
import type { Link, WebSocketConstructor } from "./types.js";
import { Waiters, type Attempt } from "./waiters.js";

/** A loop over ready items lets the event loop run this often, so that the links stay up. */
const YIELD_MS = 20;
/** How long a job waits for the sockets. One of them may belong to a station that is frozen. */
const WRITE_MS = 1000;

export class Engine {
  #node: native.Node | undefined;
  /** Why `#node` is gone. */
  #end: () => TidingsError = () => closed("node");
  readonly #stations: string[];
  readonly #sockets: Sockets;
  readonly #waiters = new Waiters();
  readonly #nextTask: NextTask;
  readonly #stopPageEvents: () => void;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #timerAt = Infinity;
  /** When the next turn was requested. */
  #requestedAt: number | undefined;
  /** The number of waiting steps. They have timeouts, which only a poll notices. */
  #steps = 0;
  /** This runs in each turn, including the last, while the node can still be called. */
  takeResults: (() => void) | undefined;
  /** These run after each turn. */
  readonly afterTurn: (() => void)[] = [];

  /** Takes over `node`. */
  constructor(node: native.Node, target: native.Target, WebSocket?: WebSocketConstructor) {
    this.#stations = target.addresses();
    this.#sockets = new Sockets(target.urls(), WebSocket, (station, event) => {
      this.#turn({ station, event });
    });
    this.#node = node;
    this.#nextTask = new NextTask(() => {
      this.#requestedAt = undefined;
      this.#turn();
    });
    this.#stopPageEvents = onPageEvents(({ type }) => {
      // A socket of the former network may never report its end.
      if (type === "online") this.#node?.probe();
      this.#turn();
    });
  }

  get node(): native.Node {
    if (!this.#node) throw this.#end();
    return this.#node;
  }

  get isRunning(): boolean {
    return this.#node !== undefined;
  }

  /** Why the node is no longer running. */
  end(): TidingsError {
    return this.#end();
  }

  links(): Link[] {
    const states = this.#node?.links() as [Link["state"], string | undefined][] | undefined;
    return this.#stations.map((station, index) => {
      const [state, reason] = states?.[index] ?? ["down", "closed"];
      return reason === undefined ? { station, state } : { station, state, reason };
    });
  }

  /** Requests a turn in a later task, so that the publications of this one form a batch. */
  wake(): void {
    if (this.#requestedAt !== undefined || !this.#node) return;
    this.#requestedAt = performance.now();
    this.#nextTask.request();
  }

  /** Whether a call must wait for the next turn, although it might have a result. */
  get mustYield(): boolean {
    return this.#requestedAt !== undefined && performance.now() - this.#requestedAt > YIELD_MS;
  }

  /** Calls `attempt` now and after every turn, until it has a result. */
  until<T>(attempt: Attempt<T>, signal?: AbortSignal): T | Promise<T> {
    signal?.throwIfAborted();
    // This precedes the attempt, so that a loop whose calls all throw must yield too.
    this.wake();
    const result = this.mustYield ? undefined : attempt();
    if (result === undefined && !this.#node) throw this.#end();
    return result === undefined ? this.#waiters.add(attempt, signal) : result;
  }

  /** Gives the node's output to the sockets now. Unlike a turn, this repeats no attempt. */
  write(): void {
    this.#node?.turn(this.#sockets);
    this.wake();
  }

  /** Waits until the output has left the process. A browser sends it without the page's thread. */
  async written(): Promise<void> {
    const end = performance.now() + WRITE_MS;
    while (nodeProcess() && this.#sockets.hasBacklog && performance.now() < end) {
      await new Promise((resolve) => setTimeout(resolve, 1));
      this.write();
    }
  }

  /** Polls a step until it has a result, and frees it. */
  async run<T>(step: native.Step, signal?: AbortSignal): Promise<T> {
    this.#steps += 1;
    try {
      return await this.until(() => step.poll() as T | undefined, signal);
    } finally {
      this.#steps -= 1;
      step.free();
    }
  }

  /** Settles every publication and closes the links. That takes up to a second. */
  async close(): Promise<void> {
    this.#node?.close();
    this.#turn();
    await this.until(() => (this.#node ? undefined : null));
  }

  #turn(input?: { station: number; event: SocketEvent }): void {
    const node = this.#node;
    if (!node) return;
    let wait: number | undefined;
    try {
      if (input) deliver(node, input.station, input.event);
      wait = node.turn(this.#sockets);
      this.takeResults?.();
    } catch (error) {
      const message = `the node has failed (${messageOf(error)}); report this, and open a new one`;
      this.#end = () => new TidingsError("internal", message, {}, error);
      return this.#stop();
    }
    if (wait === undefined) {
      this.#stop();
      return node.free();
    }
    // A call that has ended may have given credit or have published, and a worker that still waits
    // may have asked for a job.
    if (this.#waiters.retry() || node.hasActions()) this.wake();
    this.#setTimer(this.#steps > 0 ? Math.min(wait, native.tickMs()) : wait);
    for (const listener of this.afterTurn) listener();
  }

  /** An earlier timer stays, because an extra turn costs less than a new timer in every turn. */
  #setTimer(wait: number): void {
    const at = performance.now() + wait;
    if (at >= this.#timerAt - 1) return;
    clearTimeout(this.#timer);
    this.#timerAt = at;
    this.#timer = setTimeout(() => {
      this.#timerAt = Infinity;
      this.#turn();
    }, Math.ceil(wait));
  }

  #stop(): void {
    this.#node = undefined;
    clearTimeout(this.#timer);
    this.#requestedAt = undefined;
    this.#nextTask.close();
    this.#stopPageEvents();
    this.#sockets.hangUpAll();
    this.#waiters.retry();
    this.#waiters.rejectAll(this.#end());
    for (const listener of this.afterTurn) listener();
  }
}

function deliver(node: native.Node, station: number, event: SocketEvent): void {
  if (event.kind === "received") node.received(station, event.bytes);
  else if (event.kind === "opened") node.opened(station);
  else node.ended(station, event.reason);
}
