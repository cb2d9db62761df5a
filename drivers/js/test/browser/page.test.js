import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";

import { admit, launch, profile, serveFiles, visit } from "../support/browser.js";
import { eventually } from "../support/processes.js";
import { history, opened, payloads, realm, station } from "../support/stations.js";
import { story } from "../support/story.js";

/* global tidings, invite, node */

describe("a page in Chromium", { concurrency: 2 }, () => {
  let browser;
  before(async () => (browser = await launch()));
  after(() => browser?.close());

  it("loses nothing across a killed station, a reload and a freeze, and learns of its revocation", (t) =>
    story(t, 5000, ["--probe", "1s"]));

  it("is refused for an unlisted origin, a wrong station id and a socket address", async (t) => {
    const [listed, unlisted] = [await serveFiles(t), await serveFiles(t)];
    const server = await station(t, { flags: ["--websocket-origin", listed] });
    const page = await (await profile(t, browser)).newPage();
    const outcome = async (origin, ...args) =>
      (await visit(page, origin)).evaluate(
        (args) =>
          tidings.open(...args).then(
            (node) => node.links[0].state,
            (error) => error.message,
          ),
        args,
      );
    assert.equal(await outcome(listed, server.websocket), "up");
    const stranger = server.websocket.replace(server.id, "ab".repeat(32));
    assert.match(await outcome(listed, stranger), /wrong_station|another/);
    assert.match(await outcome(listed, server.address), /only ws:\/\/ and wss:\/\//);
    assert.match(
      await outcome(unlisted, server.websocket, { resendFor: 3000 }),
      /--websocket-origin/,
    );
    await server.process.expect(new RegExp(unlisted));
  });

  it("shares a stored key with another tab, but not its counter", async (t) => {
    const origin = await serveFiles(t);
    const team = await realm(t, { flags: ["--websocket-origin", origin] });
    const context = await profile(t, browser);
    await admit(context, team);
    const tabs = [
      await visit(await context.newPage(), origin),
      await visit(await context.newPage(), origin),
    ];
    const join = (options) =>
      Promise.all(
        tabs.map((tab) =>
          tab.evaluate(
            async (options) => (globalThis.node = await tidings.open(invite, options)).id,
            options,
          ),
        ),
      );
    const send = (tab, text) =>
      tab.evaluate(
        (text) =>
          node.send("demo/acme/a", text).then(
            () => text,
            (error) => error.reason,
          ),
        text,
      );

    assert.equal(new Set(await join({})).size, 2);
    assert.equal(new Set(await join({ key: "key" })).size, 1);
    const results = await Promise.all(tabs.map((tab) => send(tab, "first")));
    assert.deepEqual(results.toSorted(), ["first", "in_use"]);
    await tabs[results.indexOf("first")].close();
    await eventually(
      async () => (await send(tabs[results.indexOf("in_use")], "second")) === "second",
    );
    const facts = await history(await opened(t, await team.invite()), "demo/acme/a");
    assert.deepEqual(payloads(facts), ["first", "second"]);
    assert.ok(facts[0].epoch < facts[1].epoch);
  });
});
