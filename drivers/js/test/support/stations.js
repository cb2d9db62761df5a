// Stations of the real command.
// @ts-nocheck: the benchmark imports this file, but tests have no types.

import { defer, freePort, PATIENCE, run, scratch, start, TIDINGS } from "./processes.js";

import { open } from "tidings";

/** A server that can be killed and started again on the same ports. */
async function serve(t, folder, args, ready, scheme, env) {
  const [port, webSocketPort] = [await freePort(), await freePort()];
  const listen = ["--listen", `${scheme}://127.0.0.1:${port}`];
  const server = {
    folder,
    env,
    webSocketPort,
    command: (args, input) => run(TIDINGS, args, { cwd: folder, env: server.env, input }),
    kill: () => server.process.kill(),
    async restart(env) {
      await server.process.kill("SIGTERM");
      server.env = env;
      await server.start();
    },
    async start() {
      const all = [...args, ...listen, "--websocket", `127.0.0.1:${webSocketPort}`];
      server.process = start(t, TIDINGS, all, { cwd: folder, env: server.env });
      await server.process.expect(ready);
    },
  };
  await server.start();
  [server.websocket, server.id] = await server.process.expect(/ws:\/\/(\w+)@\S+/);
  server.address = `${scheme}://${server.id}@127.0.0.1:${port}`;
  return server;
}

/**
 * An open station. It keeps the realm `demo`, and holds all others in memory.
 * @type {(t: object, options?: object) => Promise<{address: string, websocket: string}>}
 */
export function station(t, { scheme = "tcp", flags = [], folder = scratch(t) } = {}) {
  const args = ["station", "--data", "data", "--keep", "demo=1d", ...flags];
  return serve(t, folder, args, /listening on/, scheme);
}

/** A private realm with the group `demo/acme`. */
export async function realm(t, { flags = [], env } = {}) {
  const age = flags.includes("--keep") ? [] : ["--keep", "7d"];
  const args = ["up", "team", "--group", "demo/acme", ...age, ...flags];
  const server = await serve(t, scratch(t), args, /group demo\/acme is ready/, "tcp", env);
  server.invite = (...flags) => server.command(["invite", "team", "--json", ...flags]);
  server.revoke = (id) => server.command(["invite", "team", "--revoke", id]);
  return server;
}

/** A site that invites guests. It counts its requests, and fails them while `isDown` is set. */
export function site(team, life = "8h", ...flags) {
  const state = {
    isDown: false,
    requests: 0,
    async invite(id) {
      state.requests += 1;
      if (state.isDown) throw new Error("the site is down");
      return team.invite("--id", id, "--for", life, ...flags);
    },
  };
  return state;
}

/** Opens a node that closes with the test. */
export async function opened(t, target, options = {}) {
  const node = await open(target, { signal: AbortSignal.timeout(PATIENCE), ...options });
  defer(t, () => node.close({ timeout: 0 }).catch(() => {}));
  return node;
}

export async function take(reader, count) {
  const [facts, signal] = [[], AbortSignal.timeout(PATIENCE)];
  while (facts.length < count) facts.push(await reader.nextFact({ signal }));
  return facts;
}

export async function history(node, filter, options = {}) {
  const signal = AbortSignal.timeout(PATIENCE);
  const all = { sources: "open", since: "start", untilNow: true, signal, ...options };
  const facts = [];
  for await (const fact of (await node.read(filter, all)).facts()) facts.push(fact);
  return facts;
}

export const payloads = (facts) => facts.map((fact) => fact.payload);
