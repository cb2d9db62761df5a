import assert from "node:assert/strict";
import { once } from "node:events";
import { describe, it } from "node:test";

import { open } from "tidings";
import WebSocket, { WebSocketServer } from "ws";

import { defer, eventually, freePort, PACKAGE, range, run } from "./support/processes.js";
import { opened, payloads, realm, station, take } from "./support/stations.js";

const STRANGER = "ab".repeat(32);

describe("links", { concurrency: 4 }, () => {
  it("long and short facts pass between tcp, tls and WebSocket nodes", async (t) => {
    for (const scheme of ["tcp", "tls"]) {
      const server = await station(t, { scheme });
      const direct = await opened(t, server.address.replace("127.0.0.1", "localhost"));
      const wrapped = await opened(t, server.websocket, { WebSocket });
      const values = range(12).map((at) => new Uint8Array(at % 2 ? 200_000 : 1).fill(at));
      for (const [from, to] of [
        [direct, wrapped],
        [wrapped, direct],
      ]) {
        const reader = await to.read("live/a", { sources: [from.id] });
        const taken = take(reader, values.length);
        await Promise.all(values.map((value) => from.send("live/a", value)));
        assert.deepEqual(payloads(await taken), values);
        await reader.close();
      }
    }
  });

  it("a station with another id is refused at once", async (t) => {
    const server = await station(t, { scheme: "tls" });
    for (const address of [server.address, server.websocket]) {
      const opening = opened(t, address.replace(server.id, STRANGER), { WebSocket });
      await assert.rejects(opening, { code: "unreachable", reason: /wrong_station/ });
    }
  });

  it("an absent station is awaited for resendFor, and then named", async (t) => {
    const [address, seen] = [`tcp://127.0.0.1:${await freePort()}`, []];
    const opening = opened(t, address, { resendFor: 900, onLinks: (links) => seen.push(...links) });
    await assert.rejects(opening, { code: "unreachable", reason: "connection_refused" });
    const down = { station: address, state: "down", reason: "connection_refused" };
    assert.deepEqual(
      seen.find((link) => link.state === "down"),
      down,
    );
  });

  it("an abort ends the wait for a station", async () => {
    const signal = AbortSignal.timeout(200);
    const opening = open(`tcp://127.0.0.1:${await freePort()}`, { signal });
    await assert.rejects(opening, { name: "TimeoutError" });
  });

  it("a text message ends the link", async (t) => {
    const server = new WebSocketServer({ host: "127.0.0.1", port: 0 });
    await once(server, "listening");
    const ending = new AbortController();
    defer(t, () => server.close());
    const address = `ws://${STRANGER}@127.0.0.1:${server.address().port}/`;
    const reasons = [];
    const onLinks = ([link]) => reasons.push(link.reason);
    const opening = open(address, { WebSocket, onLinks, signal: ending.signal });
    const [socket] = await once(server, "connection");
    assert.equal(socket.protocol, "tidings.1");
    socket.send("hello");
    await once(socket, "close");
    ending.abort();
    await assert.rejects(opening, { name: "AbortError" });
    assert.match(await eventually(() => reasons.find(Boolean)), /closed/);
  });

  it("a WebSocket message holds at most one TLS record's bytes", async (t) => {
    const lengths = [];
    class Measured extends WebSocket {
      send(bytes) {
        lengths.push(bytes.length);
        super.send(bytes);
      }
    }
    const node = await opened(t, (await station(t)).websocket, { WebSocket: Measured });
    await node.send("demo/a", new Uint8Array(100_000));
    assert.equal(Math.max(...lengths), 16 * 1024 + 22);
  });

  it("a station warns of a trusted proxy that names no client", async (t) => {
    const server = await station(t, { flags: ["--trusted-proxy", "127.0.0.1", "--admit", "open"] });
    class Forwarded extends WebSocket {
      constructor(url, protocol) {
        super(url, protocol, { headers: { "X-Forwarded-For": "192.0.2.1" } });
      }
    }
    await opened(t, server.websocket, { WebSocket: Forwarded });
    assert.doesNotMatch(server.process.output, /X-Forwarded-For/);
    await opened(t, server.websocket, { WebSocket });
    await server.process.expect(/a trusted proxy sent no X-Forwarded-For/);
  });

  it("an invitation's WebSocket address serves a node with the option WebSocket", async (t) => {
    const team = await realm(t);
    const invitation = JSON.parse(await team.invite());
    const [direct, wrapped] = [
      await opened(t, invitation),
      await opened(t, invitation, { WebSocket }),
    ];
    assert.deepEqual(direct.links, [{ station: team.address, state: "up" }]);
    assert.deepEqual(wrapped.links, [{ station: team.websocket, state: "up" }]);
    const without = { ...invitation, websocket: undefined };
    await assert.rejects(open(without, { WebSocket }), /start `tidings up` with --websocket/);
  });

  it("a bad target or option is refused with its cause, and without the key", async () => {
    const secret = `tidings-key-v1 ed25519 ${"5e".repeat(32)}`;
    for (const [target, message, options] of [
      ["alice/node.toml", /invite --json/],
      [`"key": "${secret}"}`, /invite --json/],
      [`{"key": "${secret}"`, /not valid JSON/],
      ["tcp://192.0.2.1:7400", /limited to loopback/],
      ["tls://127.0.0.1:7400", /no node id/],
      ["ws://127.0.0.1:7402/", /no node id/],
      ["http://127.0.0.1:7402/", /unknown scheme/],
      [undefined, /must be an address/],
      [Promise.resolve("tcp://127.0.0.1:1"), /type is Promise/],
      [() => new Response(), /type is Response/],
      [{}, /no invitation/],
      ["tcp://127.0.0.1:1", /unknown option resend_for/, { resend_for: 1 }],
      ["tcp://127.0.0.1:1", /milliseconds/, { resendFor: "5m" }],
      ["tcp://127.0.0.1:1", /probe_every/, { probeEvery: 10 }],
      ["tcp://127.0.0.1:1", /must be a function/, { onLinks: true }],
      ["tcp://127.0.0.1:1", /get, set and lock/, { store: new Map() }],
      ["tcp://127.0.0.1:1", /key is empty/, { key: "" }],
    ]) {
      const error = await open(target, options).catch((error) => error);
      assert.equal(error.code, "invalid_argument", `${target}: ${error}`);
      assert.match(error.message, message);
      assert.doesNotMatch(error.message, /5e5e/);
    }
  });

  it("importing loads nothing, a failed load is retried, and a closed node lets Node exit", async (t) => {
    const { address } = await station(t);
    const script = `
      import { readFileSync } from "node:fs";
      import { open } from "tidings";
      const failed = await open("${address}", { wasm: new Uint8Array(4) }).catch((error) => error);
      const wasm = new WebAssembly.Module(readFileSync("dist/tidings.wasm"));
      const node = await open("${address}", { wasm });
      await node.read("demo/a", { sources: "open" });
      await node.close();
      console.log(failed.code);`;
    const output = await run(process.execPath, ["--input-type=module", "-e", script], {
      cwd: PACKAGE,
    });
    assert.equal(output, "internal\n");
  });

  it("an uncaught error prints a short trace, from an import and from require", async () => {
    const call = 'open("tcp://127.0.0.1:1", { key: "" })';
    for (const script of [
      `import("tidings").then((tidings) => tidings.${call})`,
      `require("./dist/cjs").${call}`,
    ]) {
      const failed = run(process.execPath, ["-e", script], { cwd: PACKAGE });
      const { stderr } = await failed.catch((error) => error);
      assert.match(stderr, /TidingsError: key is empty/);
      assert.ok(stderr.length < 2000, stderr);
    }
  });
});
