import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { freePort, range, start, TIDINGS } from "./support/processes.js";
import { opened, payloads, realm, take } from "./support/stations.js";

import { invite, segment } from "tidings";
import WebSocket from "ws";

const OWN = `demo/acme/users/${segment("*")}`;
const read = [`${OWN}/**`];

async function withInviter(t) {
  const team = await realm(t);
  const site = await team.invite("site", "--inviter", "demo/acme/users/**");
  return { team, site, alice: await opened(t, await team.invite("alice")) };
}

describe("a page with passes", { concurrency: 3 }, () => {
  it("gets every fact once while its passes end and its station is killed", async (t) => {
    const { team, site, alice } = await withInviter(t);
    let requests = 0;
    const page = await opened(t, (id) => (requests++, invite(site, id, { read, life: 3000 })));
    const mail = await page.read(`${OWN}/**`, { sources: "invited" });
    const taken = take(mail, 60);
    for (const number of range(60)) {
      if (number === 30) await team.kill().then(() => team.start());
      await alice.submit(`${OWN}/mail`, number);
      await sleep(100);
    }
    const facts = await taken;
    assert.deepEqual(payloads(facts), range(60));
    assert.ok(facts.every((fact) => fact.sealed && fact.name === "alice"));
    assert.ok(requests >= 3, `${requests} requests`);
  });

  it("reads through the WebSocket of an untrusted station", async (t) => {
    const team = await realm(t);
    const at = `127.0.0.2:${await freePort()}`;
    await team.command(["invite", "team", "relay", "--station", at, "--untrusted"]);
    const station = ["station", "--config", "relay/station.toml"];
    await start(t, TIDINGS, station, { cwd: team.folder }).expect(/listening on/);
    const site = await team.invite("site", "--inviter", "demo/acme/users/**");
    const alice = await opened(t, await team.invite("alice"));
    await alice.send(`${OWN}/mail`, "hello");
    const page = await opened(t, (id) => invite(site, id, { read }), { WebSocket });
    const [fact] = await take(await page.read(read[0], { sources: "invited", last: true }), 1);
    assert.deepEqual([fact.payload, fact.sealed, fact.name], ["hello", true, "alice"]);
  });

  it("cannot read another user's topic, publish or call, and ends with its inviter", async (t) => {
    const { team, site, alice } = await withInviter(t);
    await alice.serve("demo", "reverse");
    const page = await opened(t, (id) => invite(JSON.parse(site), id, { read, name: "*" }));
    const reason = "not_permitted";
    const other = page.read("demo/acme/users/*/mail", { sources: "invited" });
    await assert.rejects(other, { code: "refused", reason });
    await assert.rejects(page.send(`${OWN}/mail`, 1), { code: "not_accepted", reason });
    const call = page.call("demo", alice.id, "reverse", Uint8Array.of(1));
    await assert.rejects(call, { code: "call_failed" });

    const mail = await page.read(`${OWN}/**`, { sources: "invited" });
    await team.revoke("site");
    await assert.rejects(take(mail, 1), { code: "refused", reason: "not_allowed" });
  });

  it("gets no invitation for wrong options, and no error shows the site's key", async (t) => {
    const site = await (await realm(t)).invite("site", "--inviter", "demo/acme/users/**");
    const [id, secret] = ["11".repeat(32), JSON.parse(site).key.trim().slice(-64)];
    assert.ok(!(await invite(site, id, { read })).includes(secret));
    for (const [page, options] of [
      [id, { read: ["demo/acme/**"] }],
      [id, { read: [site] }],
      [id, { read: read[0] }],
      [id, { read: [] }],
      [id, { read, life: 25 * 3600_000 }],
      [id, { read, since: new Date(NaN) }],
      [id, { read, since: new Date(Date.now() + 60_000) }],
      [id, { read, write: read }],
      [site, { read }],
    ]) {
      const isNamed = ({ code, message }) =>
        code === "invalid_argument" && !message.includes(secret);
      await assert.rejects(invite(site, page, options), isNamed);
    }
  });
});

it("makes the segments of the vectors, and none of a lone surrogate", () => {
  const file = readFileSync(new URL("../../../vectors/passes.json", import.meta.url), "utf8");
  const cases = JSON.parse(file).entries.filter(({ kind }) => kind === "segment");
  assert.ok(cases.length > 0);
  for (const { text, expect } of cases) assert.equal(segment(text), expect.segment);
  assert.throws(() => segment("\ud800"), { code: "invalid_argument" });
});
