/** What differs between browsers and Node. No import names Node's modules, so bundlers see none. */

const host = globalThis as Partial<typeof globalThis>;

/** Node's `process`, or `undefined` in a browser. */
export function nodeProcess(): NodeJS.Process | undefined {
  return typeof host.process?.getBuiltinModule === "function" ? host.process : undefined;
}

/** Runs a function in a later task. Unlike a timer, that is not slowed down in a hidden tab. */
export class NextTask {
  readonly #run: () => void;
  readonly #channel = nodeProcess() ? undefined : new MessageChannel();

  constructor(run: () => void) {
    this.#run = run;
    if (this.#channel) this.#channel.port1.onmessage = run;
  }

  request(): void {
    if (this.#channel) this.#channel.port2.postMessage(null);
    else setImmediate(this.#run);
  }

  close(): void {
    this.#channel?.port1.close();
  }
}

/** Lets the event loop run once. */
export function yieldTask(): Promise<void> {
  return new Promise((resolve) => {
    const task = new NextTask(() => {
      task.close();
      resolve();
    });
    task.request();
  });
}

/** Calls `listener` when a page goes online, is hidden or comes back. Returns the undoing. */
export function onPageEvents(listener: (event: Event) => void): () => void {
  const { document } = host;
  const events = [
    [host, "online"],
    [host, "pagehide"],
    [document, "visibilitychange"],
    [document, "resume"],
  ] as [Partial<EventTarget> | undefined, string][];
  for (const [target, name] of events) target?.addEventListener?.(name, listener);
  return () => {
    for (const [target, name] of events) target?.removeEventListener?.(name, listener);
  };
}
