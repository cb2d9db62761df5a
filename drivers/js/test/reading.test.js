import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { PATIENCE, range } from "./support/processes.js";
import { history, opened, payloads, realm, station, take } from "./support/stations.js";

const OPEN = { sources: "open" };

describe("reading", { concurrency: 4 }, () => {
  it("a reader has each fact once and in order across a killed station", async (t) => {
    const server = await station(t);
    const [sender, node] = [await opened(t, server.address), await opened(t, server.address)];
    const taken = take(await node.read("demo/a", OPEN), 3000);
    for (const at of range(3000)) {
      await sender.submit("demo/a", at);
      if (at === 1000) await sender.flush();
      if (at === 1500) await server.kill().then(server.start);
    }
    await sender.flush();
    assert.deepEqual(payloads(await taken), range(3000));
  });

  it("a reader checks the history against its publishers' tallies", async (t) => {
    const server = await station(t);
    const app = (await server.command(["keygen", "app"])).trim();
    const flags = ["--key", "app", "--outbox", "box", "--tally", "1h", "--station", server.address];
    await server.command(["pub", "demo/a", "-m", "one", ...flags]);
    const node = await opened(t, server.address);
    const options = { ...OPEN, since: "start", untilNow: true, complete: true };
    const items = [];
    for await (const item of await node.read("demo/**", options)) items.push(item);
    const last = items.findLast((item) => item.notice === "tally");
    assert.deepEqual([last.publisher, last.from, last.closed], [app, new Date(0), true]);
    const later = new Date(last.until.getTime() + 1);
    await assert.rejects(history(node, "demo/**", { complete: later }), /ends_early/);
    await assert.rejects(node.read("demo/**", { ...OPEN, completeFrom: later }), /needs complete/);
    await node.send("demo/a", "without tallies");
    await assert.rejects(history(node, "demo/**", { complete: true }), /no_tally/);
  });

  it("a reader that pauses gets more facts than its queue holds", async (t) => {
    const node = await opened(t, (await station(t)).address);
    const reader = await node.read("demo/a", OPEN);
    for (const at of range(3000)) await node.submit("demo/a", at);
    await node.flush();
    assert.deepEqual(payloads(await take(reader, 3000)), range(3000));
  });

  it("a busy loop over ready facts lets the event loop run", async (t) => {
    const node = await opened(t, (await station(t)).address);
    const reader = await node.read("demo/a", OPEN);
    await Promise.all(range(40).map((at) => node.send("demo/a", at)));
    await take(reader, 1);
    await sleep(500);
    let hasRun = false;
    setTimeout(() => (hasRun = true));
    for await (const { payload } of reader.facts()) {
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 10);
      if (payload === 39) break;
    }
    assert.ok(hasRun);
  });

  it("the source invited gives a former member's facts with its name, unless its key was stolen", async (t) => {
    const team = await realm(t);
    const ids = {};
    for (const name of ["alice", "zoë", "mallory"]) {
      const member = await opened(t, await team.invite(name));
      await member.send("demo/acme/a", `from ${name}`);
      ids[name] = member.id;
      await member.close();
    }
    await team.revoke("alice");
    await team.command(["invite", "team", "mallory", "--revoke", "--stolen"]);
    const node = await opened(t, await team.invite("reader"));
    const read = async (sources) => {
      const signal = AbortSignal.timeout(PATIENCE);
      const options = { sources, since: "start", untilNow: true, signal };
      const [facts, refused] = [[], []];
      for await (const item of await node.read("demo/acme/a", options)) {
        if (item.notice === undefined) facts.push([item.payload, item.publisher, item.name]);
        else if (item.notice === "source_refused") refused.push(item.publisher);
      }
      return { facts: facts.sort(), refused: refused.sort() };
    };
    assert.deepEqual(await read("invited"), {
      facts: ["alice", "zoë"].map((name) => [`from ${name}`, ids[name], name]),
      refused: [ids.mallory],
    });
    assert.deepEqual(await read("members"), {
      facts: [["from zoë", ids.zoë, undefined]],
      refused: [ids.alice, ids.mallory].sort(),
    });
  });

  it("a refused publisher is named once and is no loss, and a foreign wildcard gets a hint", async (t) => {
    const node = await opened(t, await (await realm(t)).invite());
    const { mock } = t.mock.method(console, "warn", () => {});
    const warnings = (part) => mock.calls.filter((call) => call.arguments[1].includes(part));
    for (const word of ["one", "two"]) await node.send("demo/acme/a", word);
    const [options, items] = [{ sources: "org:acme", since: "start", untilNow: true }, []];
    for await (const { notice, publisher, reason, isLoss } of await node.read("demo/**", options)) {
      items.push([notice, publisher, reason, isLoss]);
    }
    assert.deepEqual(items, [
      ["source_refused", node.id, "not_delegated", false],
      ["caught_up", undefined, undefined, false],
    ]);
    assert.deepEqual(await history(node, "demo/**", options), []);
    assert.equal(warnings(`source_refused: the facts of publisher ${node.id}`).length, 1);
    assert.deepEqual(await history(node, "demo/#"), []);
    assert.equal(warnings('reading "demo/#": ').length, 1);
  });

  it("a possible loss is an error with its notice, and the reader goes on", async (t) => {
    const server = await station(t);
    const node = await opened(t, server.address);
    const [facts, items] = [await node.read("live/a", OPEN), await node.read("live/a", OPEN)];
    await server.kill().then(server.start);
    const error = await take(facts, 1).catch((error) => error);
    assert.equal(error.code, "possible_loss");
    assert.deepEqual([error.notice.notice, error.notice.isLoss], ["gap", true]);
    assert.ok(error.notice.from instanceof Date && error.notice.from <= error.notice.to);
    await node.send("live/a", "later");
    assert.deepEqual(payloads(await take(facts, 1)), ["later"]);
    const seen = [];
    for await (const item of items) {
      seen.push(item.notice ?? item.payload);
      if (!item.notice) break;
    }
    assert.deepEqual(seen, ["caught_up", "interrupted", "gap", "later"]);
  });

  it("history begins at the start, at a time, or with the last values", async (t) => {
    const node = await opened(t, (await station(t)).address);
    await node.send("demo/a", 1);
    await sleep(1100);
    const since = new Date();
    await node.send("demo/a", 2);
    await node.send("demo/b", 3);
    await node.send("demo/b", 4);
    const read = async (options) => payloads(await history(node, "demo/*", options));
    assert.deepEqual(await read({}), [1, 2, 3, 4]);
    assert.deepEqual(await read({ since }), [2, 3, 4]);
    assert.deepEqual(await read({ since: undefined, last: true }), [2, 4]);
    const [fact] = await history(node, "demo/b", { sources: [node.id] });
    assert.deepEqual(
      [fact.topic, fact.publisher, fact.seq, fact.late],
      ["demo/b", node.id, 1, false],
    );
    assert.ok(since <= fact.publishedAt && fact.publishedAt <= new Date());
  });

  it("an aborted wait takes nothing, and an aborted reader ends", async (t) => {
    const node = await opened(t, (await station(t)).address);
    const ending = new AbortController();
    const reader = await node.read("live/a", { ...OPEN, signal: ending.signal });
    const signal = AbortSignal.timeout(50);
    await assert.rejects(reader.nextFact({ signal }), { name: "TimeoutError" });
    await node.send("live/a", 1);
    await assert.rejects(reader.facts({ signal }).next(), { name: "TimeoutError" });
    assert.deepEqual(payloads(await take(reader, 1)), [1]);
    const waiting = reader.next();
    ending.abort();
    await assert.rejects(waiting, { name: "AbortError" });
    assert.equal((await node.send("live/a", 2)).routed, false);
  });

  it("leaving a loop unsubscribes, and closing the node ends a loop", async (t) => {
    const node = await opened(t, (await station(t)).address);
    const [left, waiting] = [await node.read("live/a", OPEN), await node.read("live/b", OPEN)];
    await node.send("live/a", 1);
    for await (const fact of left.facts()) if (fact) break;
    assert.equal((await node.send("live/a", 2)).routed, false);
    assert.throws(() => left.facts(), { code: "closed" });
    const next = waiting.nextFact({ signal: AbortSignal.timeout(PATIENCE) });
    await node.close();
    assert.equal(await next, undefined);
  });

  it("a history that the node's end cuts short is an error", async (t) => {
    const node = await opened(t, (await station(t)).address);
    await node.send("demo/a", 1);
    const reader = await node.read("demo/a", { ...OPEN, since: "start", untilNow: true });
    await node.close();
    await assert.rejects(reader.nextFact(), { code: "closed" });
  });

  it("a reader needs sources and valid options", async (t) => {
    const node = await opened(t, (await station(t)).address);
    for (const options of [
      undefined,
      {},
      { sources: [] },
      { sources: ["12"] },
      { sources: "members" },
      { sources: "invited" },
      { ...OPEN, until_now: true },
      { ...OPEN, since: 5 },
      { ...OPEN, since: "start", last: true },
      { ...OPEN, resume: "" },
      { ...OPEN, resume: "a", resumeFrom: null },
      { ...OPEN, resumeFrom: new Uint8Array(3) },
    ]) {
      await assert.rejects(node.read("demo/a", options), { code: "invalid_argument" });
    }
    const reader = await node.read("demo/a", OPEN);
    assert.throws(() => reader.commit(), { code: "invalid_argument", message: /resumeFrom/ });
  });
});
