/** Brings a reader's commits to its entry in the store. */

import { messageOf, warn } from "./errors.js";
import { onPageEvents } from "./host.js";
import type { Entry } from "./store.js";

/** How often the saver asks whether a save is due, as `SavePace` in the core expects. */
const SAVE_MS = 500;

/** The reader whose position is saved. */
interface Source {
  /** The text to store. */
  committed(): string;
  isSaveDue(waitedMs: number, isStale: boolean): boolean;
}

export class PositionSaver {
  readonly #entry: Entry;
  readonly #source: Source;
  readonly #timer: ReturnType<typeof setInterval>;
  readonly #stopPageEvents: () => void;
  /** The last write. Each write follows the one before, so no older position replaces a newer. */
  #writing = Promise.resolve();
  #writes = 0;
  #hasCommit = false;
  #saved: string | undefined;
  #savedAt = performance.now();
  #failure: Error | undefined;

  constructor(entry: Entry, source: Source) {
    this.#entry = entry;
    this.#source = source;
    // The position also moves without commits, when the stations pass over other topics.
    this.#timer = setInterval(() => this.#saveIfDue(), SAVE_MS);
    this.#stopPageEvents = onPageEvents(() => void this.saveOrWarn());
  }

  /** Notes a commit, which the next save that is due stores. */
  schedule(): void {
    this.#hasCommit = true;
  }

  /** Fails while the store does. It also saves, because a hidden tab's timer may take a minute. */
  handleCommit(): void {
    this.schedule();
    if (performance.now() - this.#savedAt >= SAVE_MS) this.#saveIfDue();
    if (this.#failure) throw this.#failure;
  }

  /** Saves the position as it is now. */
  async save(): Promise<void> {
    const text = this.#source.committed();
    this.#hasCommit = false;
    this.#savedAt = performance.now();
    this.#writes += 1;
    await (this.#writing = this.#writing.then(() => this.#write(text)));
    if (this.#failure) throw this.#failure;
  }

  /** Saves for a caller that cannot report a failure. */
  saveOrWarn(): Promise<void> {
    return this.save().catch((error: unknown) => warn(messageOf(error)));
  }

  /** Saves once more. It uses its source for the last time before it returns. */
  close(): Promise<void> {
    clearInterval(this.#timer);
    this.#stopPageEvents();
    return this.save();
  }

  #saveIfDue(): void {
    const isStale = this.#hasCommit || this.#failure !== undefined;
    const isDue = this.#source.isSaveDue(performance.now() - this.#savedAt, isStale);
    // The next commit reports a failure.
    if (isDue && this.#writes === 0) this.save().catch(() => undefined);
  }

  async #write(text: string): Promise<void> {
    try {
      if (text !== this.#saved) await this.#entry.set(text);
      [this.#saved, this.#failure] = [text, undefined];
    } catch (error) {
      [this.#saved, this.#failure] = [undefined, error as Error];
    }
    this.#writes -= 1;
  }
}
