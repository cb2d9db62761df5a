import assert from "node:assert/strict";
import { after, before, describe, it } from "node:test";
import { isDeepStrictEqual } from "node:util";

import { launch, profile, serveFiles, visit } from "../support/browser.js";
import { monthOfValues } from "../support/past.js";
import { eventually, range, start, TIDINGS } from "../support/processes.js";
import { relay } from "../support/relay.js";
import { opened, realm } from "../support/stations.js";

import { invite as sign } from "tidings";

/* global tidings, invite, losses, node, state */

const VALVE = "demo/acme/valve";
const MAX_ROUND_TRIPS = 22;

/** Runs in a page. */
async function follow(sources) {
  globalThis.node = await tidings.open(invite);
  globalThis.state = await node.latest("demo/acme/**", { sources });
  globalThis.losses = [];
  (async () => {
    for await (const change of state) if (change.kind === "loss") losses.push(change.notice.text);
  })();
}

/** Runs in a page. */
function snapshot() {
  const values = state.values().map(({ name, payload }) => `${name}: ${payload}`);
  return { status: state.status, values, losses };
}

describe("the current state on a page", () => {
  let browser;
  before(async () => (browser = await launch()));
  after(() => browser?.close());

  /** A page with passes, behind a relay. Its site fails the next `site.failures` requests. */
  async function scene(t, { start = realm, flags = [], life, quietMs } = {}) {
    const origin = await serveFiles(t);
    const team = await start(t, { flags: ["--websocket-origin", origin, ...flags] });
    const network = await relay(t, team.webSocketPort, quietMs);
    const inviter = await team.invite("site", "--inviter", "demo/acme/**");
    const page = await (await profile(t, browser)).newPage();
    const site = { failures: 0, signedAt: 0 };
    await page.exposeFunction("invite", async (id) => {
      if (site.failures-- > 0) throw new Error("the site answers 502");
      site.signedAt = Date.now();
      return network.divert(await sign(inviter, id, { read: ["demo/acme/**"], life }));
    });
    const load = async (sources = "invited") =>
      (await visit(page, origin)).evaluate(follow, sources);
    async function shows(status, ...values) {
      const expected = { status, values, losses: [] };
      let seen;
      const isShown = async () =>
        isDeepStrictEqual((seen = await page.evaluate(snapshot)), expected);
      await eventually(isShown).catch(() => assert.deepEqual(seen, expected));
    }
    const member = async (name) => opened(t, await team.invite(name));
    return { team, network, site, page, load, shows, member };
  }

  it("ends on the later of two writers' values after an outage", async (t) => {
    const { network, load, shows, member } = await scene(t, { quietMs: 100 });
    const [ann, controller] = [await member("ann"), await member("controller")];
    await controller.send(VALVE, "half");
    await load();
    network.cut();
    await shows("offline", "controller: half");
    // The page must look Ann up, so it admits her value after the later one.
    await ann.send(VALVE, "open");
    await controller.send(VALVE, "closed");
    await ann.send(`${VALVE}-note`, "done");
    network.restore();
    await shows("live", "controller: closed", "ann: done");
  });

  it("follows a service again after one publication by hand with its key", async (t) => {
    const { team, load, shows } = await scene(t);
    await team.command(["invite", "team", "pump"]);
    const publish = ["pub", VALVE, "--config", "pump/node.toml"];
    const service = start(t, TIDINGS, publish, { cwd: team.folder }).child.stdin;
    await load();
    service.write("first\n");
    await shows("live", "pump: first");
    await team.command([...publish, "-m", "by hand"]);
    await shows("live", "pump: by hand");
    for (const value of ["second", "third"]) {
      service.write(`${value}\n`);
      await shows("live", `pump: ${value}`);
    }
  });

  it("has a kept value that is older than the log", async (t) => {
    const flags = ["--keep", "demo=5s", "--keep-last", VALVE];
    const { page, load, shows, member } = await scene(t, { flags });
    const desk = await member("desk");
    await desk.send(VALVE, "open");
    await desk.send("demo/acme/other", "not kept");
    const hasExpired = () => page.evaluate(() => !state.get("demo/acme/other"));
    await eventually(() => load().then(hasExpired));
    await shows("live", "desk: open");
  });

  it("loses a cleared value, and then reports no loss for its stolen key", async (t) => {
    const { team, load, shows, member } = await scene(t);
    await (await member("sensor")).send(VALVE, "open");
    await load();
    await shows("live", "sensor: open");
    await team.command(["invite", "team", "sensor", "--revoke", "--stolen"]);
    await (await member("desk")).clear(VALVE);
    await shows("live");
    await load();
    await shows("live");
  });

  it("takes a value only from a listed source", async (t) => {
    const { page, load, member } = await scene(t);
    const [desk, sensor] = [await member("desk"), await member("sensor")];
    await load([desk.id]);
    await sensor.send(VALVE, "open");
    await desk.send("demo/acme/pump", "stop");
    await page.waitForFunction(() => state.get("demo/acme/pump"));
    assert.equal(await page.evaluate(() => state.values().length), 1);
  });

  it("outlasts a failed request, a silent station and the end of its pass", async (t) => {
    const life = 10_000;
    const { team, network, site, load, shows, member } = await scene(t, { life });
    const ann = await member("ann");
    await ann.send(VALVE, "open");
    site.failures = 1;
    await load();
    await shows("live", "ann: open");

    const stoppedAt = Date.now();
    team.process.child.kill("SIGSTOP");
    await shows("offline", "ann: open");
    t.diagnostic(`offline after ${Date.now() - stoppedAt} ms`);
    team.process.child.kill("SIGCONT");
    await shows("live", "ann: open");

    network.cut();
    site.failures = Infinity;
    await ann.send(VALVE, "closed");
    await eventually(() => Date.now() > site.signedAt + life + 1000);
    site.failures = 0;
    network.restore();
    await shows("live", "ann: closed");
  });

  it("loads a month's 2,000 values of 400 publishers in few round trips, or one past hour", async (t) => {
    const start = (t, { flags }) => monthOfValues(t, 400, 5, flags);
    const options = { start, flags: ["--keep", "demo=60d"], quietMs: 600 };
    const { network, page, load } = await scene(t, options);
    await load();
    const { roundTrips } = network;
    t.diagnostic(`${roundTrips} round trips`);
    const expected = range(400).flatMap((n) => range(5).map((value) => `n${n}: ${n},${value}`));
    const seen = await page.evaluate(snapshot);
    assert.deepEqual([seen.values.toSorted(), seen.losses], [expected.toSorted(), []]);
    assert.ok(roundTrips <= MAX_ROUND_TRIPS);

    const until = new Date(Date.now() - 7 * 86_400_000);
    const since = new Date(until - 3_600_000);
    const read = async (options) => {
      const topics = [];
      for await (const fact of (await node.read("demo/acme/**", options)).facts()) {
        topics.push(fact.topic);
      }
      return topics.sort();
    };
    const ofThatDay = range(400).filter((n) => n % 30 === 6);
    const hour = ofThatDay.flatMap((n) => range(5).map((value) => `demo/acme/n${n}/${value}`));
    assert.deepEqual(await page.evaluate(read, { sources: "invited", since, until }), hour.sort());
  });
});
