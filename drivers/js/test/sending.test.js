import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { eventually, range } from "./support/processes.js";
import { history, opened, payloads, realm, station, take } from "./support/stations.js";

const isDown = (node) => eventually(() => node.links[0].state !== "up");

describe("sending", { concurrency: 4 }, () => {
  it("an acceptance says whether anybody has subscribed", async (t) => {
    const node = await opened(t, (await station(t)).address);
    assert.deepEqual(await node.send("live/a", 1), { routed: false, subscribers: 0 });
    const reader = await node.read("live/a", { sources: "open", worker: true });
    assert.deepEqual(await node.send("live/a", 2), { routed: true, subscribers: 1 });
    const taken = take(reader, 2);
    await node.send("live/a", 3, { anycast: true, ttl: 60_000 });
    const facts = (await taken).map((fact) => [fact.payload, fact.anycast]);
    assert.deepEqual(facts.sort(), [
      [2, false],
      [3, true],
    ]);
  });

  it("an anycast without a worker fails, although a reader watches", async (t) => {
    const node = await opened(t, (await station(t)).address);
    const watcher = await node.read("live/a", { sources: "open" });
    await assert.rejects(node.send("live/a", 1, { anycast: true }), /no_worker/);
    await node.send("live/a", 2);
    const [fact] = await take(watcher, 1);
    assert.equal(fact.payload, 2);
  });

  it("calls that nobody awaits keep their order beyond the window, and close waits", async (t) => {
    const { address } = await station(t);
    const [node, values] = [await opened(t, address), range(2500)];
    const calls = values.map((at) =>
      at % 500 ? node.submit("demo/a", at) : node.send("demo/a", at),
    );
    await node.close();
    await Promise.all(calls);
    assert.deepEqual(payloads(await history(await opened(t, address), "demo/a")), values);
    await assert.rejects(node.send("demo/a", 0), { code: "closed" });
  });

  it("a value is sent as it was at the call", async (t) => {
    const team = await realm(t);
    const [node, value] = [await opened(t, await team.invite()), { bytes: new Uint8Array(1) }];
    const sending = node.send("demo/acme/a", value);
    value.bytes[0] = 1;
    await sending;
    assert.deepEqual(payloads(await history(node, "demo/**")), [{ bytes: new Uint8Array(1) }]);
  });

  it("a member sends plaintext only where the option unsealed allows it", async (t) => {
    const team = await realm(t, { flags: ["--sealed", "demo/acme/**"] });
    const invitation = await team.invite();
    const node = await opened(t, invitation, { unsealed: ["demo/open"] });
    await assert.rejects(node.send("demo/acne/a", 1), { code: "refused", reason: "not_sealed" });
    await node.send("demo/open", 2);
    assert.deepEqual(payloads(await history(node, "demo/**")), [2]);
    await assert.rejects(opened(t, invitation, { unsealed: "demo/open" }), /array of strings/);
    await assert.rejects(opened(t, invitation, { unsealed: ["demo/**/a"] }), /unsealed/);
  });

  it("a refusal reaches send, the next flush once, and close", async (t) => {
    const { address } = await station(t, { flags: ["--may-publish", "demo/open=open"] });
    const node = await opened(t, address);
    const refusal = (refused) => ({ code: "not_accepted", refused, unknown: 0, reason: /\w/ });
    await assert.rejects(node.send("demo/shut", 1), refusal(1));
    await Promise.all(["shut", "open", "shut"].map((name) => node.submit(`demo/${name}`, 1)));
    await assert.rejects(node.flush(), refusal(2));
    await node.flush();
    await node.submit("demo/shut", 1);
    await assert.rejects(node.close(), refusal(1));
  });

  it("a close that runs out of time counts what has no answer", async (t) => {
    const server = await station(t);
    const node = await opened(t, server.address);
    server.process.child.kill("SIGSTOP");
    for (const at of range(3)) await node.submit("demo/a", at);
    const sent = assert.rejects(node.send("demo/a", 3), { code: "not_accepted", unknown: 1 });
    await assert.rejects(node.close({ timeout: 300 }), { code: "not_accepted", unknown: 3 });
    await sent;
  });

  it("an aborted call that has waited in line sends nothing", async (t) => {
    const server = await station(t);
    const [node, aborting] = [await opened(t, server.address), new AbortController()];
    await server.kill();
    await isDown(node);
    const before = range(2500).map((at) => node.submit("demo/a", at));
    const aborted = node.submit("demo/a", "aborted", { signal: aborting.signal });
    const after = node.submit("demo/a", 2500);
    aborting.abort();
    await assert.rejects(aborted, { name: "AbortError" });
    await assert.rejects(node.send("demo/a", 0, { signal: aborting.signal }), {
      name: "AbortError",
    });
    await server.start();
    await Promise.all([...before, after, node.flush()]);
    assert.deepEqual(payloads(await history(node, "demo/a")), range(2501));
  });

  it("a ttl counts from the call, even for one that waits in line", async (t) => {
    const server = await station(t);
    const node = await opened(t, server.address);
    await server.kill();
    await isDown(node);
    const before = range(2500).map((at) => node.submit("demo/a", at));
    const order = node.submit("demo/a", "order", { ttl: 200 });
    const failed = assert.rejects(order, { code: "refused", reason: "expired" });
    const after = node.submit("demo/a", 2500);
    await sleep(300);
    await server.start();
    await Promise.all([...before, failed, after, node.flush()]);
    assert.deepEqual(payloads(await history(node, "demo/a")), range(2501));
  });

  it("calls in line fail together with one that has waited for keys in vain", async (t) => {
    const [team, other] = [await realm(t), await station(t)];
    const invitation = { ...JSON.parse(await team.invite()), stations: [other.address] };
    const node = await opened(t, invitation, { resendFor: 3000 });
    const codes = [];
    const send = (at) => node.send("demo/acme/a", at).catch((error) => codes.push(error.code));
    await Promise.race(range(3).map(send));
    await sleep(0);
    assert.deepEqual(codes, Array(3).fill("unreachable"));
    assert.deepEqual(await history(node, "demo/**"), []);
  });

  it("a revoked member is told by its reader and by send", async (t) => {
    const team = await realm(t);
    const node = await opened(t, await team.invite());
    const reader = await node.read("demo/acme/**", { sources: "members" });
    await node.send("demo/acme/a", 1);
    assert.equal((await take(reader, 1))[0].sealed, true);
    await team.revoke(node.id);
    await assert.rejects(take(reader, 1), { code: "refused", reason: "not_allowed" });
    await assert.rejects(node.send("demo/acme/a", 2), { code: "not_accepted", refused: 1 });
  });

  it("a wrong call uses no number", async (t) => {
    const node = await opened(t, (await station(t)).address);
    for (const [topic, options] of [
      ["demo/*"],
      [""],
      [7],
      ["demo/\ud800"],
      ["demo/a", { ttl: 7_200_000 }],
      ["demo/a", { ttl: -1 }],
      ["demo/a", { anycast: "yes" }],
      ["demo/a", { signal: 1 }],
      ["demo/a", null],
    ]) {
      await assert.rejects(node.send(topic, 1, options), { code: "invalid_argument" });
    }
    await node.send("demo/a", 1);
    assert.deepEqual(
      (await history(node, "demo/**")).map((fact) => fact.seq),
      [1],
    );
  });
});
