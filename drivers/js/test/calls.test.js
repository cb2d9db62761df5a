import assert from "node:assert/strict";
import { it } from "node:test";

import WebSocket from "ws";

import { eventually, PATIENCE, range } from "./support/processes.js";
import { opened, realm, station } from "./support/stations.js";

it("a call has a reply, or says why not", async (t) => {
  const team = await realm(t);
  const [alice, bob] = [await opened(t, await team.invite()), await opened(t, await team.invite())];
  const service = await alice.serve("demo", "echo");
  const call = (options, name = "echo") =>
    bob.call("demo", alice.id, name, Uint8Array.of(7), options);

  const answered = call();
  const request = await service.next();
  assert.equal(request.caller, bob.id);
  assert.throws(() => request.reply("text"), { code: "invalid_argument" });
  assert.equal(request.reply(request.body), true);
  assert.throws(() => request.fail("again"), { code: "closed" });
  assert.deepEqual(await answered, Uint8Array.of(7));

  const failed = call();
  (await service.next()).fail("no stock");
  await assert.rejects(failed, { code: "call_failed", reason: "failed", text: "no stock" });
  await assert.rejects(call({}, "other"), { code: "call_failed", reason: "no_responder" });
  await assert.rejects(call({ timeout: 300 }), { code: "call_failed", reason: "timed_out" });
  await assert.rejects(call({ signal: AbortSignal.timeout(100) }), { name: "TimeoutError" });
  await assert.rejects(bob.call("demo", "12", "echo"), { code: "invalid_argument" });

  const serving = (async () => {
    for await (const request of service) request.fail("too late");
  })();
  await alice.close();
  await serving;
  await assert.rejects(alice.serve("demo", "echo"), { code: "closed" });
});

it("a service names its callers, and warns once of one that its sources refuse", async (t) => {
  const team = await realm(t);
  const [alice, bob, eve] = [
    await opened(t, await team.invite("alice")),
    await opened(t, await team.invite("bob")),
    await opened(t, await team.invite("eve")),
  ];
  const { mock } = t.mock.method(console, "warn", () => {});
  await assert.rejects(alice.serve("demo", "p", { sources: [] }), { code: "invalid_argument" });
  const service = await alice.serve("demo", "p", { sources: "name:bob" });
  const call = (node) => node.call("demo", alice.id, "p", Uint8Array.of(7));
  await assert.rejects(call(eve), { reason: "no_responder" });
  await assert.rejects(call(eve), { reason: "no_responder" });

  const answered = call(bob);
  const request = await service.next();
  assert.equal(request.name, "bob");
  request.reply(request.body);
  await answered;
  assert.equal(mock.calls.filter((it) => it.arguments[1].includes(eve.id)).length, 1);
});

it("the calls of one task leave together, so that they can share a signature", async (t) => {
  const { address, websocket } = await station(t);
  const [target, caller] = [await opened(t, address), await opened(t, websocket, { WebSocket })];
  const service = await target.serve("demo", "p");
  void (async () => {
    for await (const request of service) request.reply(request.body);
  })();
  const body = new Uint8Array(1000);
  const call = () => caller.call("demo", target.id, "p", body);
  // This fetches the target's key.
  await call();

  const send = t.mock.method(WebSocket.prototype, "send");
  // A task that runs for long must yield, so the clock stands still in this one.
  const now = performance.now();
  const clock = t.mock.method(performance, "now", () => now);
  const calls = range(3).map(call);
  clock.mock.restore();
  await Promise.all(calls);
  // TLS hides the frames, but only a request makes a write this long.
  const requests = send.mock.calls.filter((it) => it.arguments[0].length > body.length);
  assert.equal(requests.length, 1);
  await target.close();
});

/** A service, and a function that calls it from another node. */
async function served(t) {
  const { address } = await station(t);
  const [target, caller] = [await opened(t, address), await opened(t, address)];
  const call = (options) => caller.call("demo", target.id, "p", Uint8Array.of(7), options);
  return { service: await target.serve("demo", "p"), call };
}

it("a request knows how long its caller waits", async (t) => {
  const { service, call } = await served(t);
  const reply = call({ timeout: 200_000 });
  const request = await service.next();
  const first = request.timeLeft;
  assert.ok(first > 200_000 - PATIENCE && first <= 200_000);
  await eventually(() => request.timeLeft < first);
  request.reply(request.body);
  assert.equal(request.timeLeft, 0);
  await reply;
});

it("disposing of a request fails its call, unless that is answered", async (t) => {
  const { service, call } = await served(t);
  const failed = call();
  (await service.next())[Symbol.dispose]();
  await assert.rejects(failed, { reason: "failed", text: "the procedure sent no reply" });

  const answered = call();
  const request = await service.next();
  request.reply(request.body);
  request[Symbol.dispose]();
  assert.deepEqual(await answered, Uint8Array.of(7));
});

it("leaving a loop fails no request that it has yielded", async (t) => {
  const { service, call } = await served(t);
  const reply = call();
  let request;
  for await (request of service) break;
  assert.equal(request.reply(request.body), true);
  assert.deepEqual(await reply, Uint8Array.of(7));
});

it("a loop that repeats a failed call lets its node reconnect", async (t) => {
  const server = await station(t);
  const node = await opened(t, server.address);
  await server.kill();
  await eventually(() => node.links[0].state !== "up");
  const restarted = server.start();
  const failure = () => node.call("demo", server.id, "p").catch((error) => error.reason);
  const end = Date.now() + PATIENCE;
  while ((await failure()) === "no_station") assert.ok(Date.now() < end, "no link has come up");
  await restarted;
  assert.equal(node.links[0].state, "up");
});

it("a loop that repeats a call of a closed node lets timers fire", async (t) => {
  const node = await opened(t, (await station(t)).address);
  await node.close();
  for (const attempt of [() => node.call("demo", node.id, "p"), () => node.send("demo/a", 1)]) {
    const timer = AbortSignal.timeout(5);
    for (let count = 0; !timer.aborted; count++) {
      assert.ok(count < 10_000, "the timer has not fired");
      await assert.rejects(attempt(), { code: "closed" });
    }
  }
});
