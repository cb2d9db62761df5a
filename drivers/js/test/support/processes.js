// Folders and processes that end with their test.
// @ts-nocheck: the benchmark imports this file, but tests have no types.

import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

export const PACKAGE = fileURLToPath(new URL("../..", import.meta.url));
export const TIDINGS = process.env.TIDINGS ?? "tidings";
/** Only a failing test waits this long. */
export const PATIENCE = 60_000;

const cleanups = new WeakMap();

/** Runs `cleanup` at the end of the test, before those that were added earlier. */
export function defer(t, cleanup) {
  if (!cleanups.has(t)) {
    cleanups.set(t, []);
    t.after(async () => {
      const failures = [];
      for (const one of cleanups.get(t).reverse()) {
        await (async () => one())().catch((error) => failures.push(error));
      }
      if (failures.length > 0) throw failures[0];
    });
  }
  cleanups.get(t).push(cleanup);
}

export function scratch(t) {
  const folder = mkdtempSync(join(tmpdir(), "tidings-js-"));
  defer(t, () => rmSync(folder, { recursive: true, force: true, maxRetries: 5 }));
  return folder;
}

/** Runs a program to its end, and returns its standard output. */
export async function run(program, args, options = {}) {
  const all = { timeout: PATIENCE, maxBuffer: 1 << 28, ...options };
  const running = promisify(execFile)(program, args, all);
  running.child.stdin.on("error", () => {}).end(options.input);
  return (await running).stdout;
}

/** Starts a program. `output` has both of its streams. */
export function start(t, program, args, options = {}) {
  const child = spawn(program, args, options);
  const ended = once(child, "exit");
  const started = {
    child,
    output: "",
    async expect(pattern) {
      const hasEnded = () => child.stdout.readableEnded && child.stderr.readableEnded;
      await eventually(() => pattern.test(started.output) || hasEnded()).catch(() => {});
      const found = pattern.exec(started.output);
      if (!found) throw new Error(`${program} has not printed ${pattern}:\n${started.output}`);
      return found;
    },
    async kill(signal = "SIGKILL") {
      child.kill(signal);
      await ended;
    },
  };
  for (const stream of [child.stdout, child.stderr]) {
    stream.on("data", (bytes) => (started.output += bytes));
  }
  defer(t, () => started.kill(options.killSignal));
  return started;
}

/** Repeats `check` until its result is truthy, and returns that. */
export async function eventually(check) {
  for (const end = Date.now() + PATIENCE; Date.now() < end; await sleep(25)) {
    const result = await check();
    if (result) return result;
  }
  throw new Error(`still false: ${check}`);
}

/** Returns a listening server, or `undefined` if the address is taken. */
async function tryListen(...address) {
  const server = createServer().listen(...address);
  return (await once(server, "listening").catch(() => false)) ? server : undefined;
}

/**
 * A port below the range from which the kernel picks, so that it stays free across a restart. An
 * abstract socket reserves its number among all tests, until this process ends.
 */
export async function freePort() {
  for (;;) {
    const port = 20_000 + Math.floor(Math.random() * 12_000);
    const isReserved = (await tryListen(`\0tidings-test-port-${port}`))?.unref();
    const probe = isReserved && (await tryListen(port, "127.0.0.1"));
    if (probe) {
      await once(probe.close(), "close");
      return port;
    }
  }
}

export const range = (count, first = 0) => Array.from({ length: count }, (_, at) => first + at);
