/**
 * Gives each `AbortSignal` one listener, however many calls share it. Adding a listener searches
 * the existing ones, and Node warns of a leak beyond ten.
 */

interface Watchers {
  /** Oldest first. */
  readonly callbacks: Set<() => void>;
  readonly listener: () => void;
}

const watched = new WeakMap<AbortSignal, Watchers>();

/** Calls `callback` when `signal` is aborted. Each call needs its own. Returns the undoing. */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (!signal) return doNothing;
  const { callbacks, listener } = watched.get(signal) ?? watch(signal);
  callbacks.add(callback);
  return () => {
    if (!callbacks.delete(callback) || callbacks.size > 0) return;
    watched.delete(signal);
    signal.removeEventListener("abort", listener);
  };
}

function watch(signal: AbortSignal): Watchers {
  const callbacks = new Set<() => void>();
  const listener = () => {
    for (const callback of callbacks) {
      try {
        callback();
      } catch (error) {
        // As with separate listeners, the host reports the error, and the other calls still end.
        queueMicrotask(() => {
          throw error;
        });
      }
    }
  };
  const watchers = { callbacks, listener };
  watched.set(signal, watchers);
  signal.addEventListener("abort", listener);
  return watchers;
}

function doNothing(): void {
  // A call without a signal has nothing to undo.
}
