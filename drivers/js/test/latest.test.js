import assert from "node:assert/strict";
import { describe, it } from "node:test";

import { eventually, PATIENCE } from "./support/processes.js";
import { history, opened, payloads, realm, site, station } from "./support/stations.js";

describe("current state", { concurrency: 3 }, () => {
  it("follows values and clearings, and keeps the last values when its node closes", async (t) => {
    const node = await opened(t, (await station(t)).address);
    await node.send("demo/b", 1);
    const signal = AbortSignal.timeout(PATIENCE);
    const state = await node.latest("demo/*", { sources: "open", signal });
    const fact = state.get("demo/b");
    assert.deepEqual(await state.changed(), { kind: "set", topic: "demo/b", fact });
    assert.deepEqual(await state.changed(), { kind: "status", status: "live" });

    await node.send("demo/a", 2);
    assert.equal((await state.changed()).fact.payload, 2);
    assert.deepEqual(payloads(state.values()), [2, 1]);
    await node.clear("demo/b");
    assert.deepEqual(await state.changed(), { kind: "removed", topic: "demo/b" });
    assert.equal(state.get("demo/b"), undefined);

    await assert.rejects(node.latest("demo/*", {}), { code: "invalid_argument" });
    await assert.rejects(node.clear("demo/*"), { code: "invalid_argument" });
    await node.close();
    assert.equal(await state.changed(), undefined);
    assert.deepEqual([state.status, payloads(state.values())], ["offline", [2]]);
  });

  it("reports a value that has aged out as a loss", async (t) => {
    const server = await station(t, { flags: ["--keep", "brief=2s"] });
    const node = await opened(t, server.address);
    await node.send("brief/a", 1);
    const state = await node.latest("brief/*", { sources: "open" });
    const hasAgedOut = async () => (await history(node, "brief/*")).length === 0;
    await eventually(hasAgedOut);
    await server.restart();
    await eventually(() => state.get("brief/a") === undefined);
    const { kind, notice } = await state.changed();
    assert.deepEqual([kind, notice.reason], ["loss", "aged_out"]);
    assert.match(notice.text, /--keep-last/);
  });

  it("returns a view at once if asked to, and names a topic whose fact it refuses", async (t) => {
    const { address } = await station(t);
    const [node, stranger] = [await opened(t, address), await opened(t, address)];
    await node.send("demo/a", 1);
    const state = await node.latest("demo/*", { sources: [node.id], wait: false });
    assert.equal(state.status, "loading");
    await eventually(() => state.get("demo/a")?.payload === 1);
    await stranger.clear("demo/a");
    await eventually(() => state.refused.length > 0);
    assert.deepEqual([state.refused, payloads(state.values())], [["demo/a"], [1]]);
    await node.clear("demo/a");
    await eventually(() => state.get("demo/a") === undefined);
    assert.deepEqual(await state.changed(), { kind: "removed", topic: "demo/a" });
  });

  it("asks for an invitation after a refusal, although nobody takes its changes", async (t) => {
    const team = await realm(t);
    const [sender, host] = [await opened(t, await team.invite()), site(team)];
    const answers = [() => Promise.reject(new Error("502"))];
    const guest = await opened(t, (id) => (answers.shift() ?? host.invite)(id));
    const state = await guest.latest("demo/acme/*", { sources: "invited" });
    host.isDown = true;
    await team.revoke(guest.id);
    await eventually(() => state.status === "refused" && state.reason === "not_allowed");
    await sender.send("demo/acme/a", "meanwhile");
    host.isDown = false;
    await eventually(() => state.status === "live");
    assert.deepEqual([state.reason, payloads(state.values())], [undefined, ["meanwhile"]]);
  });

  it("a reader with until gets only earlier facts, and ends", async (t) => {
    const node = await opened(t, (await station(t)).address);
    await node.send("demo/a", "before");
    const until = new Date(node.now().getTime() + 1);
    await eventually(() => node.now() > until);
    await node.send("demo/a", "after");
    const facts = await history(node, "demo/a", { until, untilNow: undefined });
    assert.deepEqual(payloads(facts), ["before"]);
    for (const wrong of [{ until: 5 }, { until, last: true }, { until, resumeFrom: null }]) {
      const reading = node.read("demo/a", { sources: "open", ...wrong });
      await assert.rejects(reading, { code: "invalid_argument", message: /until/ });
    }
  });
});
