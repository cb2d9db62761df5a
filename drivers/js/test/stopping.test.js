// Nodes that close, lose their link or sleep while calls are under way.

import assert from "node:assert/strict";
import { it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { eventually, PACKAGE, PATIENCE, range, run, start } from "./support/processes.js";
import { distant, relay } from "./support/relay.js";
import { opened, station } from "./support/stations.js";

/** Starts a process in which `code` handles the `service` of a `node`. Returns that node's id. */
async function serving(t, address, code) {
  const program = `
    import { open } from "tidings";
    const node = await open("${address}");
    const service = await node.serve("demo", "p");
    console.log("serving", node.id);
    ${code}`;
  const child = start(t, process.execPath, ["--input-type=module", "-e", program], {
    cwd: PACKAGE,
  });
  return (await child.expect(/serving (\w{64})/))[1];
}

/** A service with an unread request. The `outcome` is the reason why its call has failed. */
async function unreadRequest(t) {
  const server = await station(t);
  const { address } = server;
  const [target, caller] = [await opened(t, address), await opened(t, address)];
  const [service, later] = [await target.serve("demo", "p"), await target.serve("demo", "later")];
  const call = (name) => caller.call("demo", target.id, name).catch((error) => error.reason);
  const outcome = call("p");
  const heldOutcome = call("later");
  return { server, target, service, outcome, heldOutcome, held: await later.next() };
}

it("every reply of a distant service that stops arrives", async (t) => {
  const { address } = await station(t);
  const code = `
    const requests = [];
    while (requests.length < 100) requests.push(await service.next());
    for (const request of requests) request.reply(request.body);
    await node.close();
    process.exit();`;
  const target = await serving(t, await distant(t, address, 300), code);
  const caller = await opened(t, address);
  const call = (n) => caller.call("demo", target, "p", Uint8Array.of(n), { timeout: 30_000 });
  const replies = await Promise.allSettled(range(100).map(call));
  assert.equal(replies.filter((reply, n) => reply.value?.[0] === n).length, 100);
});

it("close lets earlier sends get their outcomes", async (t) => {
  const node = await opened(t, await distant(t, (await station(t)).address, 300));
  const sends = Promise.all(range(50).map((number) => node.send("demo/a", number)));
  await node.close();
  assert.ok((await sends).every((accepted) => accepted.routed));
});

it("close refuses unread requests, and fails one that is held too long", async (t) => {
  const { target, outcome, heldOutcome, held } = await unreadRequest(t);
  await target.close();
  assert.equal(await outcome, "no_responder");
  assert.equal(await heldOutcome, "failed");
  assert.equal(held.reply(held.body), false);
});

it("close waits for a handler, which may still send", async (t) => {
  const { target, heldOutcome, held } = await unreadRequest(t);
  const closing = target.close();
  await sleep(300);
  await target.send("demo/a", 1);
  assert.equal(held.reply(Uint8Array.of(7)), true);
  await closing;
  assert.deepEqual(await heldOutcome, Uint8Array.of(7));
});

it("overlapping closes share their failure and the earliest deadline", async (t) => {
  const server = await station(t);
  const node = await opened(t, server.address);
  server.process.child.kill("SIGSTOP");
  for (const at of range(100)) await node.submit("demo/a", at);
  const closes = [3_600_000, 200].map((timeout) => node.close({ timeout }));
  const failure = { code: "not_accepted", unknown: 100 };
  await Promise.all(closes.map((close) => assert.rejects(close, failure)));
});

it("an exit with unanswered facts prints their count, and fails", async (t) => {
  const { address } = await station(t);
  const exit = async (end) => {
    const program = `
      import { open } from "tidings";
      const node = await open("${address}");
      for (let at = 0; at < 1000; at++) node.submit("demo/a", at);
      ${end}`;
    const options = { cwd: PACKAGE };
    const ended = run(process.execPath, ["--input-type=module", "-e", program], options);
    const { code = 0, stderr = "" } = await ended.catch((error) => error);
    return [code, /(\d+) facts were refused or unanswered at exit/.exec(stderr)?.[1]];
  };
  assert.deepEqual(await exit("process.exit(0);"), [1, "1000"]);
  assert.deepEqual(await exit("process.exit(7);"), [7, "1000"]);
  assert.deepEqual(await exit("await node.flush(); process.exit(0);"), [0, undefined]);
});

it("a reply outlasts its link", async (t) => {
  const { address } = await station(t);
  const network = await relay(t, Number(new URL(address).port));
  const [target, caller] = [await opened(t, network.divert(address)), await opened(t, address)];
  const service = await target.serve("demo", "p");
  const reply = caller.call("demo", target.id, "p", Uint8Array.of(7), { timeout: PATIENCE });
  const request = await service.next();
  network.cut();
  await eventually(() => target.links[0].state !== "up");
  assert.equal(request.reply(request.body), true);
  network.restore();
  await target.close();
  assert.deepEqual(await reply, Uint8Array.of(7));
});

it("close warns of a reply for which its time has run out", async (t) => {
  const { server, target, held } = await unreadRequest(t);
  const warn = t.mock.method(console, "warn", () => {});
  await server.kill();
  assert.equal(held.reply(held.body), true);
  await target.close({ timeout: 50 });
  // The other one is the refusal of the unread request.
  assert.match(warn.mock.calls.at(-1).arguments.join(), /no station has answered 2 of/);
});

it("a service gets no request that expired while it slept", async (t) => {
  const { service } = await unreadRequest(t);
  // In a suspend, only the wall clock goes on.
  const { now } = Date;
  t.mock.method(Date, "now", () => now() + 120_000);
  await assert.rejects(service.next({ signal: AbortSignal.timeout(200) }), {
    name: "TimeoutError",
  });
});

it("the replies of a busy service leave while further requests are queued", async (t) => {
  const { address } = await station(t);
  const code = `
    for (let served = 0; served < 5; served++) {
      const request = await service.next();
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
      request.reply(request.body);
    }
    await service.next();
    process.exit();`;
  const target = await serving(t, address, code);
  const caller = await opened(t, address);
  let replies = 0;
  const call = () => caller.call("demo", target, "p").then(() => (replies += 1));
  Promise.allSettled(range(25).map(call));
  await eventually(() => replies === 5);
});

it("close refuses the requests that are still on their way", async (t) => {
  const { address } = await station(t);
  const target = await opened(t, await distant(t, address, 300));
  const caller = await opened(t, address);
  await target.serve("demo", "p");
  const call = () => caller.call("demo", target.id, "p").catch((error) => error.reason);
  const reasons = Promise.all(range(50).map(call));
  await target.close();
  assert.deepEqual(new Set(await reasons), new Set(["no_responder"]));
});

it("close waits only briefly for a send without a link", async (t) => {
  const server = await station(t);
  const node = await opened(t, server.address);
  t.mock.method(console, "warn", () => {});
  await server.kill();
  await eventually(() => node.links[0].state !== "up");
  const refused = assert.rejects(node.send("demo/a", 1), { code: "not_accepted" });
  const began = performance.now();
  await node.close();
  // It waits for 5 s, and not for a minute. The margin is for a busy host.
  assert.ok(performance.now() - began < 30_000);
  await refused;
});
