import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { admit, launch, profile, serveFiles, visit } from "../support/browser.js";
import { eventually, range } from "../support/processes.js";
import { relay } from "../support/relay.js";
import { history, opened, realm, station } from "../support/stations.js";

import { invite as sign } from "tidings";

/* global tidings, invite, node, seen, shift, states */

const [MINUTE, HOUR] = [60_000, 3_600_000];

/** Runs in a page. Its wall clock is `shift` milliseconds ahead. */
function shiftClock(millis) {
  const { now } = Date;
  globalThis.shift = millis;
  Date.now = () => now() + shift;
}

/** Runs in a page. */
async function follow(invitation) {
  globalThis.node = await tidings.open(invitation ?? invite);
  const reader = await node.read("demo/acme/in", { sources: "open", since: "start" });
  globalThis.seen = [];
  (async () => {
    for await (const item of reader) {
      if (item.notice === undefined) seen.push(item.payload);
      else if (item.isLoss || /refused|delayed/.test(item.notice)) seen.push(item.reason);
    }
  })();
}

describe("a page that stays open", { concurrency: 3 }, () => {
  let browser;
  before(async () => (browser = await launch()));
  after(() => browser?.close());

  async function scene(t, { life, shift = 0 } = {}) {
    const origin = await serveFiles(t);
    const team = await realm(t, { flags: ["--websocket-origin", origin] });
    const [sender, context] = [await opened(t, await team.invite()), await profile(t, browser)];
    const site = await admit(context, team, life);
    const page = await visit(await context.newPage(), origin);
    await page.evaluate(shiftClock, shift);
    const sees = async (expected) => {
      await page.waitForFunction((count) => seen.length >= count, expected.length);
      assert.deepEqual(await page.evaluate(() => seen), expected);
    };
    return { team, sender, site, page, sees };
  }

  it("renews an invitation of 8 s in time, and gets every fact", async (t) => {
    const { sender, site, page, sees } = await scene(t, { life: "8s" });
    await page.evaluate(follow);
    const began = Date.now();
    for (const number of range(100)) {
      await Promise.all([sender.submit("demo/acme/in", number), sleep(140)]);
    }
    await sees(range(100));
    assert.ok(site.requests <= 2 + (Date.now() - began) / 5000, `${site.requests} requests`);
  });

  it("reads for two minutes with passes of 10 s, across a killed station", async (t) => {
    const origin = await serveFiles(t);
    const team = await realm(t, { flags: ["--websocket-origin", origin] });
    const [sender, context] = [await opened(t, await team.invite()), await profile(t, browser)];
    const inviter = await team.invite("site", "--inviter", "demo/acme/**");
    const options = { read: ["demo/acme/in"], life: 10_000 };
    await context.exposeFunction("invite", (id) => sign(inviter, id, options));
    const page = await visit(await context.newPage(), origin);
    await page.evaluate(follow);
    for (const number of range(600)) {
      if (number === 300) await team.kill().then(() => team.start());
      await Promise.all([sender.submit("demo/acme/in", number), sleep(200)]);
    }
    await page.waitForFunction(() => seen.length >= 600);
    assert.deepEqual(await page.evaluate(() => seen), range(600));
  });

  for (const shift of [6 * MINUTE, -6 * MINUTE, 5 * HOUR, -5 * HOUR]) {
    it(`works with a clock that is ${shift / MINUTE} min ahead, and after it is set`, async (t) => {
      const { sender, site, page, sees } = await scene(t, { life: "1h", shift });
      await sender.send("demo/acme/in", 0);
      await page.evaluate(follow);
      await sender.send("demo/acme/in", 1);
      await sees(range(2));
      await page.evaluate(() => node.send("demo/acme/out", "wrong"));
      assert.equal(site.requests, 1);

      await page.evaluate(() => (globalThis.shift = 0));
      await page.waitForFunction(() => Math.abs(node.now() - Date.now()) < 1000);
      await sender.send("demo/acme/in", 2);
      await sees(range(3));
      await page.evaluate(() => node.send("demo/acme/out", "right"));
      assert.equal(site.requests, 2);
      const facts = await history(sender, "demo/acme/out");
      const isRecent = ({ publishedAt }) => Math.abs(publishedAt - Date.now()) < 2 * MINUTE;
      assert.deepEqual(facts.map(isRecent), [true, true]);
    });
  }

  it("names a wrong clock that it cannot correct", async (t) => {
    const { team, sender, page } = await scene(t, { shift: 5 * HOUR });
    await sender.send("demo/acme/in", 0);
    const warning = page.waitForEvent("console", (message) => /clock/.test(message.text()));
    await page.evaluate(follow, await team.invite());
    assert.match((await warning).text(), /clock is about 300 min ahead of the station's/);
    await page.waitForFunction(() => seen.length > 0);
    assert.equal(await page.evaluate(() => seen[0]), "wrong_clock");
  });

  it("replaces a dead link soon after the event online", async (t) => {
    const origin = await serveFiles(t);
    const server = await station(t, { flags: ["--websocket-origin", origin, "--probe", "1h"] });
    const { port, silence } = await relay(t, server.webSocketPort);
    const page = await visit(await (await profile(t, browser)).newPage(), origin);
    await page.evaluate(
      async (address) => {
        globalThis.states = [];
        await tidings.open(address, { onLinks: ([link]) => states.push(link.state) });
      },
      server.websocket.replace(`:${server.webSocketPort}`, `:${port}`),
    );
    silence();
    await page.evaluate(() => dispatchEvent(new Event("online")));
    // Without the event, two probes of 30 s would have to fail first.
    await eventually(() => page.evaluate(() => states.filter((one) => one === "up").length === 2));
  });
});
