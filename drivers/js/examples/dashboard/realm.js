// Runs `tidings up` in a temporary folder, and starts it again if it is killed.

import { execFile, spawn } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { promisify } from "node:util";

const TIDINGS = process.env.TIDINGS ?? "tidings";
const RESTART_MS = 4000;

export class Realm {
  #folder = mkdtempSync(join(tmpdir(), "tidings-dashboard-"));
  /** @type {import("node:child_process").ChildProcess | undefined} */
  #process;

  /** @param {string[]} origins The sites whose pages may connect. */
  static async start(origins) {
    const realm = new Realm();
    process.on("exit", () => {
      realm.#process?.kill("SIGKILL");
      rmSync(realm.#folder, { recursive: true, force: true, maxRetries: 5 });
    });
    // `up` saves these flags, with the ports that it has picked.
    const listen = ["--listen", "tcp://127.0.0.1:0", "--websocket", "127.0.0.1:0"];
    const allowed = origins.flatMap((origin) => ["--websocket-origin", origin]);
    // Each member may publish only under its own name, and may ask who is connected.
    const rules = ["--may-publish", "demo/acme/*/**=own", "--presence", "members"];
    await realm.#up("--group", "demo/acme", "--keep", "7d", ...listen, ...allowed, ...rules);
    return realm;
  }

  /**
   * Admits a node, and returns its invitation.
   * @param {string[]} flags
   */
  async invite(...flags) {
    const invited = await promisify(execFile)(TIDINGS, [
      "invite",
      this.#folder,
      "--json",
      ...flags,
    ]);
    return invited.stdout;
  }

  /** @param {string[]} flags */
  async #up(...flags) {
    const up = (this.#process = spawn(TIDINGS, ["up", this.#folder, ...flags]));
    let log = "";
    up.stderr.on("data", (bytes) => (log = (log + String(bytes)).slice(-4000)));
    up.on("error", ({ message }) => fail(`${message}. install the command, or set TIDINGS`));
    up.on("close", (code) => {
      if (code) fail(`tidings up has failed:\n${log}`);
      setTimeout(() => void this.#up(), RESTART_MS);
    });
    await new Promise((resolve) => {
      createInterface(up.stdout).on("line", (line) => line.endsWith("is ready") && resolve(line));
    });
    console.log(`the station runs in ${this.#folder}. for an outage: kill -9 ${String(up.pid)}`);
  }
}

/** @param {string} message */
function fail(message) {
  console.error(message);
  process.exit(1);
}
