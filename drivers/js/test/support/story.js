// A page's life in a realm of `up`. The short test and the deep one differ in the time frozen.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { admit, freezablePage, serveFiles, visit } from "./browser.js";
import { eventually, range } from "./processes.js";
import { history, opened, payloads, realm } from "./stations.js";

/* global tidings, invite, node, seen, watch */

async function join() {
  const watch = (globalThis.watch = { longestPause: 0, links: 0 });
  let last = Date.now();
  setInterval(() => {
    watch.longestPause = Math.max(watch.longestPause, Date.now() - last);
    last = Date.now();
  }, 100);
  const onLinks = ([link]) => (watch.links += link.state === "up");
  const ask = (id) => (globalThis.isThrownOut ? Promise.reject(new Error("403")) : invite(id));
  const node = (globalThis.node = await tidings.open(ask, { key: "key", onLinks }));
  const reader = await node.read("demo/acme/in", {
    sources: "members",
    since: "start",
    resume: "in",
  });
  const seen = (globalThis.seen = []);
  (async () => {
    for await (const fact of reader.facts()) {
      seen.push(fact.sealed ? fact.payload : "not sealed");
      reader.commit();
    }
  })().catch((error) => seen.push(`${error.code}: ${error.reason}`));
  return node.id;
}

export async function story(t, frozenMs, flags = []) {
  const origin = await serveFiles(t);
  const team = await realm(t, { flags: ["--websocket-origin", origin, ...flags] });
  const sender = await opened(t, await team.invite());
  let sent = 0;
  const publish = async (count) => {
    for (const end = sent + count; sent < end; sent++) await sender.submit("demo/acme/in", sent);
  };
  const freezable = await freezablePage(t);
  let { page } = freezable;
  await admit(page.context(), team);
  /** Waits for the last fact, and returns what the page has seen. */
  const caughtUp = async () => {
    await sender.flush();
    const isOver = (last) => seen.some((one) => one === last || typeof one === "string");
    await eventually(() => page.evaluate(isOver, sent - 1));
    return page.evaluate(() => seen);
  };

  // The history is older than the page's key.
  await publish(100);
  await sender.flush();
  const id = await (await visit(page, origin)).evaluate(join);
  assert.deepEqual(await caughtUp(), range(100));
  await page.evaluate(() => node.send("demo/acme/out", "first"));

  await publish(100);
  await team.kill();
  await publish(100);
  const sending = page.evaluate(() => node.send("demo/acme/out", "during the outage"));
  await team.start();
  await sending;
  assert.deepEqual(await caughtUp(), range(300));

  // A run may repeat the facts since the last save, but no earlier ones.
  await sleep(1000);
  await visit(page, origin);
  await publish(100);
  assert.equal(await page.evaluate(join), id);
  const [resumedAt] = await caughtUp();
  assert.ok(resumedAt >= 100 && resumedAt <= 300, `resumed at ${resumedAt}`);
  await page.evaluate(() => node.send("demo/acme/out", "after the reload"));

  page = await freezable.whileFrozen(async () => {
    for (const end = Date.now() + frozenMs + 500; Date.now() < end; await sleep(500)) {
      await publish(20);
    }
  });
  await publish(1);
  assert.deepEqual(await caughtUp(), range(sent - resumedAt, resumedAt));
  await page.evaluate(() => node.send("demo/acme/out", "after the freeze"));
  await page.evaluate(() => new Promise((resolve) => setTimeout(resolve, 200)));
  assert.ok((await page.evaluate(() => watch.longestPause)) >= frozenMs, "the page has not frozen");
  assert.ok((await page.evaluate(() => watch.links)) > 1, "the station has kept a frozen link");
  t.diagnostic(
    `${sent} facts, resumed at ${resumedAt}: ${JSON.stringify(await page.evaluate(() => watch))}`,
  );

  const out = await history(sender, "demo/acme/out", { sources: [id] });
  const texts = ["first", "during the outage", "after the reload", "after the freeze"];
  assert.deepEqual(payloads(out), texts);
  assert.ok(out.every((fact) => fact.sealed && !fact.late));

  await page.evaluate(() => (globalThis.isThrownOut = true));
  await team.revoke(id);
  await eventually(() => page.evaluate(() => seen.at(-1) === "refused: not_allowed"));
  const refusal = () => node.send("demo/acme/out", "revoked").catch((error) => error.code);
  assert.equal(await page.evaluate(refusal), "not_accepted");
}
