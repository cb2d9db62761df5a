/** Brings a reader's commits to its entry in the store. */

import { messageOf, warn } from "./errors.js";
import { onPageEvents } from "./host.js";
import type { Entry } from "./store.js";

/** Leaves the store half a second, so that a commit is saved within one. */
const SAVE_MS = 500;

export class PositionSaver {
  readonly #entry: Entry;
  readonly #committed: () => string;
  readonly #timer: ReturnType<typeof setInterval>;
  readonly #stopPageEvents: () => void;
  /** The last write. Each write follows the one before, so no older position replaces a newer. */
  #writing = Promise.resolve();
  #writes = 0;
  #saved: string | undefined;
  #savedAt = performance.now();
  #failure: Error | undefined;

  /** `committed` returns the text to store. */
  constructor(entry: Entry, committed: () => string) {
    this.#entry = entry;
    this.#committed = committed;
    // The position also moves without commits, when the stations pass over other topics.
    this.#timer = setInterval(() => this.#saveIfIdle(), SAVE_MS);
    this.#stopPageEvents = onPageEvents(() => void this.saveOrWarn());
  }

  /** Fails while the store does. It also saves, because a hidden tab's timer may take a minute. */
  handleCommit(): void {
    if (performance.now() - this.#savedAt >= SAVE_MS) this.#saveIfIdle();
    if (this.#failure) throw this.#failure;
  }

  /** Saves the position as it is now. */
  async save(): Promise<void> {
    const text = this.#committed();
    this.#savedAt = performance.now();
    this.#writes += 1;
    await (this.#writing = this.#writing.then(() => this.#write(text)));
    if (this.#failure) throw this.#failure;
  }

  /** Saves for a caller that cannot report a failure. */
  saveOrWarn(): Promise<void> {
    return this.save().catch((error: unknown) => warn(messageOf(error)));
  }

  /** Saves once more. It calls `committed` for the last time before it returns. */
  close(): Promise<void> {
    clearInterval(this.#timer);
    this.#stopPageEvents();
    return this.save();
  }

  #saveIfIdle(): void {
    // The next commit reports a failure.
    if (this.#writes === 0) this.save().catch(() => undefined);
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
