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

/** Each returns how many facts of one node would be lost if the process ended now. */
const counters = new Set<() => number>();

/** Makes Node report the facts that `count` finds at exit, and fail. Returns the undoing. */
export function onExit(count: () => number): () => void {
  const process = nodeProcess();
  if (counters.size === 0) process?.on("exit", reportAtExit);
  if (process) counters.add(count);
  return () => {
    if (counters.delete(count) && counters.size === 0) process?.off("exit", reportAtExit);
  };
}

function reportAtExit(code: number): void {
  const [process, total] = [nodeProcess(), [...counters].reduce((sum, count) => sum + count(), 0)];
  if (!process || total === 0) return;
  const facts = total === 1 ? "1 fact was" : `${String(total)} facts were`;
  console.error(`tidings: ${facts} refused or unanswered at exit; await \`close\` first`);
  if (code === 0 && !process.exitCode) process.exitCode = 1;
}
