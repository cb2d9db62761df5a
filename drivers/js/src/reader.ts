/// <reference lib="esnext.disposable" preserve="true" />

import { bytes, checkOptions, entryName, flag, isDate } from "./arguments.js";
import type { Engine } from "./engine.js";
import { closed, invalid, TidingsError } from "./errors.js";
import type { Fact, Notice, Payload } from "./items.js";
import * as native from "./native.js";
import { Opaque } from "./opaque.js";
import { iterate, type Parts } from "./parts.js";
import { PositionSaver } from "./position.js";
import { Entry, type Store } from "./store.js";
import type { Abortable } from "./types.js";

/**
 * Anybody whom the station admits, the realm's members at the date of each fact, its present
 * members, the member with a name, an organisation, or these node ids.
 */
export type Sources =
  "open" | "invited" | "members" | `name:${string}` | `org:${string}` | readonly string[];

export interface ReadOptions {
  /** Whose publications to accept. */
  sources: Sources;
  /** Begins in the history of a kept realm. A stored position wins over this. */
  since?: "start" | Date | undefined;
  /** Begins with the newest fact of each topic. A stored position wins over this. */
  last?: boolean | undefined;
  /** Ends the reader when it has had what the stations held at its start. */
  untilNow?: boolean | undefined;
  /**
   * Like `untilNow`, but only with the facts that were published before this time. Without `since`,
   * the reader begins at the start. It excludes `last`, `complete` and a position.
   */
  until?: Date | undefined;
  /**
   * Checks the stream against the publishers' tallies, so that no station can hide a fact. With
   * `untilNow` or a date, each listed or seen publisher needs a proof when the history ends. A date
   * is the time that the proof must reach.
   */
  complete?: boolean | Date | undefined;
  /** The latest start of such a proof. By default, it must start at the publisher's beginning. */
  completeFrom?: Date | undefined;
  /** Continues from the position under this name in the store, and saves commits there. */
  resume?: string | undefined;
  /** Continues from a result of {@link Reader.position}. Pass `null` in the first run. */
  resumeFrom?: Uint8Array | null | undefined;
  /**
   * Also gets jobs, which are anycasts. It asks for one only while a call waits for the next item,
   * so closing it loses none. Any other reader gets no jobs.
   */
  worker?: boolean | undefined;
  /** Closes the reader. Its calls then reject with the signal's reason. */
  signal?: AbortSignal | undefined;
}

const OPTIONS = [
  "sources",
  "since",
  "last",
  "untilNow",
  "until",
  "complete",
  "completeFrom",
  "resume",
  "resumeFrom",
  "worker",
  "signal",
];

/** The facts of a filter. `for await` yields facts and notices, and {@link facts} only facts. */
export class Reader<T = Payload>
  extends Opaque
  implements AsyncIterable<Fact<T> | Notice>, AsyncDisposable
{
  readonly #engine: Engine;
  readonly #parts: Parts;
  readonly #signal: AbortSignal | undefined;
  readonly #resumes: boolean;
  #reader: native.Reader | undefined;
  #position: { saver: PositionSaver; release: () => void } | undefined;
  /** Whether an end would cut the history of `untilNow` or `until` short. */
  #isIncomplete: boolean;
  #closing: Promise<void> | undefined;

  /** @internal */
  static async start(
    engine: Engine,
    parts: Parts,
    store: Store,
    filter: string,
    options: ReadOptions,
  ): Promise<Reader> {
    checkOptions(options, OPTIONS);
    const { sources, resume, resumeFrom, signal } = options;
    const [since, until] = [start(options), end(options)];
    const ends = proof(options);
    const worker = flag("worker", options.worker);
    // A database returns `undefined` in the first run.
    let position: Uint8Array | null | undefined = "resumeFrom" in options ? null : undefined;
    if (resume !== undefined && position === null) throw invalid("pass resume or resumeFrom");
    if (resumeFrom !== undefined && resumeFrom !== null) position = bytes("resumeFrom", resumeFrom);
    signal?.throwIfAborted();
    const entry = resume === undefined ? undefined : new Entry(store, entryName("resume", resume));
    const release = await entry?.lock("close that reader, or choose another name");
    let reader: Reader | undefined;
    try {
      if (entry) {
        const stored = await entry.get();
        position =
          stored === undefined
            ? null
            : native.Reader.storedPosition(engine.node, filter, entry.name, stored);
      }
      const step = native.Reader.start(
        engine.node,
        filter,
        sources,
        since,
        until,
        position,
        ends,
        worker,
      );
      const accepted = await engine.run<native.Reader>(step, signal);
      reader = new Reader(engine, parts, accepted, position !== undefined, options);
      if (entry && release) {
        const saver = new PositionSaver(entry, {
          committed: () => accepted.committed(filter),
          isSaveDue: (waitedMs, isStale) => accepted.isSaveDue(waitedMs, isStale),
        });
        reader.#position = { saver, release };
      }
      parts.add(reader, signal);
      signal?.throwIfAborted();
      // Without this, a crash before the first commit would lose what has arrived since the start.
      await reader.#position?.saver.save();
      return reader;
    } catch (error) {
      if (reader) await reader.close().catch(() => undefined);
      else release?.();
      throw error;
    }
  }

  /** @internal */
  private constructor(
    engine: Engine,
    parts: Parts,
    reader: native.Reader,
    resumes: boolean,
    options: ReadOptions,
  ) {
    super();
    this.#engine = engine;
    this.#parts = parts;
    this.#reader = reader;
    this.#resumes = resumes;
    this.#signal = options.signal;
    this.#isIncomplete = end(options) !== false;
  }

  /**
   * Iterates over {@link nextFact}. Leaving the loop early closes the reader. After an error of the
   * reader itself, such as `possible_loss`, a new loop goes on.
   */
  facts(options: Abortable = {}): AsyncIterableIterator<Fact<T>> {
    return this.#iterate(true, options) as AsyncIterableIterator<Fact<T>>;
  }

  [Symbol.asyncIterator](): AsyncIterableIterator<Fact<T> | Notice> {
    return this.#iterate(false, {});
  }

  /**
   * Returns the next fact, or `undefined` at the end. It passes over harmless notices, and rejects
   * with `possible_loss` for the others. An aborted call takes nothing.
   */
  async nextFact(options: Abortable = {}): Promise<Fact<T> | undefined> {
    checkOptions(options, ["signal"]);
    return this.#next(true, options.signal) as Promise<Fact<T> | undefined>;
  }

  /** Like {@link nextFact}, but returns every notice. The program must check `isLoss`. */
  async next(options: Abortable = {}): Promise<Fact<T> | Notice | undefined> {
    checkOptions(options, ["signal"]);
    return this.#next(false, options.signal);
  }

  /**
   * Marks everything that was read as done. The call is cheap enough for every fact. The position
   * reaches the store within a second, and when the reader closes. A position of more than about
   * 10,000 sequences is saved within a minute.
   */
  commit(): void {
    this.#open().commit();
    this.#position?.saver.handleCommit();
  }

  /** Commits, and returns the position for `resumeFrom`. */
  position(): Uint8Array {
    this.#position?.saver.schedule();
    return this.#open().position();
  }

  /** Ends the reader and its loops, and saves the last commit. */
  close(): Promise<void> {
    return (this.#closing ??= this.#close());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    const saved = this.#position?.saver.close();
    this.#reader?.free();
    this.#reader = undefined;
    // Only the node's end is an error for a reader with `untilNow`.
    this.#isIncomplete &&= !this.#engine.isRunning;
    this.#engine.wake();
    try {
      await saved;
    } finally {
      this.#position?.release();
      this.#parts.remove(this);
    }
  }

  #open(): native.Reader {
    if (!this.#reader) throw closed("reader");
    return this.#reader;
  }

  #iterate(factsOnly: boolean, options: Abortable): AsyncIterableIterator<Fact<T> | Notice> {
    checkOptions(options, ["signal"]);
    this.#signal?.throwIfAborted();
    this.#open();
    return iterate(this, () => this.#next(factsOnly, options.signal));
  }

  async #next(factsOnly: boolean, signal?: AbortSignal): Promise<Fact<T> | Notice | undefined> {
    try {
      const item = await this.#engine.until(() => this.#take(factsOnly), signal);
      // The reader has taken a job, so neither an abort nor a close may withhold it any more.
      if (isJob(item)) await this.#engine.written();
      if (item) return item;
      // A reader that resumes stays open for its last commit.
      if (!this.#resumes) await this.close();
      return undefined;
    } catch (error) {
      // The program may end on this error, and must not meet it again at its next start.
      if (error instanceof TidingsError && error.code === "possible_loss" && this.#reader) {
        await this.#position?.saver.saveOrWarn();
      }
      throw error;
    }
  }

  /** Returns `undefined` if there is no item yet, and `null` at the end. */
  #take(factsOnly: boolean): Fact<T> | Notice | null | undefined {
    this.#signal?.throwIfAborted();
    if (!this.#reader && this.#isIncomplete) throw closed("node");
    const item = (this.#reader ? this.#reader.take(factsOnly) : null) as Fact<T> | null | undefined;
    if (item === null) this.#isIncomplete = false;
    // The station must learn that the job is taken before the program can block this thread.
    if (isJob(item)) this.#engine.write();
    return item;
  }
}

function isJob(item: object | null | undefined): boolean {
  return !!(item as Partial<Fact> | null | undefined)?.anycast;
}

/** The start, as `native.Reader.start` takes it. */
function start(options: ReadOptions): string | number | undefined {
  const since: unknown = options.since;
  if (flag("last", options.last)) {
    if (since !== undefined) throw invalid("pass since or last");
    return "last";
  }
  if (since === undefined || since === "start") return since;
  return millis(since, 'since must be "start" or a valid Date');
}

/** The end in Unix milliseconds, or else whether the reader ends at the present. */
function end({ until, untilNow }: ReadOptions): number | boolean {
  const endsNow = flag("untilNow", untilNow);
  return until === undefined ? endsNow : millis(until, "until must be a valid Date");
}

function proof({ complete, completeFrom }: ReadOptions): Float64Array | undefined {
  if (complete === undefined || complete === false) {
    if (completeFrom !== undefined) throw invalid("completeFrom needs complete");
    return undefined;
  }
  return Float64Array.of(
    completeFrom === undefined ? 0 : millis(completeFrom, "completeFrom must be a valid Date"),
    complete === true ? 0 : millis(complete, "complete must be a boolean or a valid Date"),
  );
}

function millis(date: unknown, otherwise: string): number {
  if (isDate(date) && !Number.isNaN(date.getTime())) return date.getTime();
  throw invalid(otherwise);
}
