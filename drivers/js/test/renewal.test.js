import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { eventually, range } from "./support/processes.js";
import { opened, payloads, realm, site, take } from "./support/stations.js";

const REFUSED = { code: "refused", reason: "not_allowed" };

/** A member, and a guest that reads its facts. */
async function visit(t, life, wrap = (invite) => invite) {
  const team = await realm(t);
  const [sender, host] = [await opened(t, await team.invite()), site(team, life)];
  const guest = await opened(t, wrap(host.invite));
  const reader = await guest.read("demo/acme/a", { sources: "invited" });
  return { team, sender, host, guest, reader };
}

describe("a guest whose invitations come from a function", { concurrency: 4 }, () => {
  it("fails with refused while its site is down, and misses nothing once it is back", async (t) => {
    const { sender, host, guest, reader } = await visit(t, "5s");
    host.isDown = true;
    await assert.rejects(take(reader, 1), REFUSED);
    await assert.rejects(guest.send("demo/acme/b", 0), { code: "not_accepted" });
    for (const number of range(3)) await sender.send("demo/acme/a", number);
    host.isDown = false;
    await eventually(() => guest.send("demo/acme/b", 1).catch(() => false));
    assert.deepEqual(payloads(await take(reader, 3)), range(3));
  });

  it("asks once after a refusal, and its calls wait for the answer", async (t) => {
    let gate;
    const gated = (invite) => async (id) => (await gate?.(), invite(id));
    const { team, sender, host, guest, reader } = await visit(t, "8h", gated);
    const waiting = [];
    gate = () => new Promise((resolve) => waiting.push(resolve));
    await team.revoke(guest.id);
    const taken = take(reader, 1);
    await eventually(() => waiting.length);
    await sender.send("demo/acme/a", "meanwhile");
    const calls = [guest.send("demo/acme/b", 1), guest.read("demo/acme/b", { sources: "open" })];
    await sleep(1000);
    waiting[0]();
    assert.deepEqual(payloads(await taken), ["meanwhile"]);
    await Promise.all(calls);
    assert.deepEqual([waiting.length, host.requests], [1, 2]);
  });

  it("lets facts wait while a grant that the distributor refuses is being replaced", async (t) => {
    const [team, other] = [await realm(t), await realm(t)];
    await (await opened(t, await team.invite())).send("demo/acme/a", "sealed");
    let [requests, release] = [0, undefined];
    const guest = await opened(t, async (id) => {
      if (++requests > 1) await new Promise((resolve) => (release = resolve));
      const invitation = JSON.parse(await site(team).invite(id));
      if (requests === 1) invitation.grant = JSON.parse(await site(other).invite(id)).grant;
      return invitation;
    });
    await eventually(() => release);
    const reader = await guest.read("demo/acme/a", { sources: "open", since: "start" });
    const first = await reader.next();
    assert.deepEqual([first.notice, first.reason], ["delayed", "not_authorized"]);
    release();
    assert.deepEqual(payloads(await take(reader, 1)), ["sealed"]);
  });

  it("asks again after an answer that is of no use", async (t) => {
    const [team, other] = [await realm(t), await realm(t)];
    const host = site(team, "4s");
    const answers = [host.invite, () => "<html>", () => team.invite(), site(other).invite];
    const guest = await opened(t, (id) => (answers.shift() ?? host.invite)(id));
    await eventually(() => host.requests === 2);
    await eventually(() => guest.send("demo/acme/a", 1).catch(() => false));
  });

  it("is refused at once with an invitation that has ended, or is another node's", async (t) => {
    const team = await realm(t);
    const ended = async (id) => {
      const invitation = await team.invite("--id", id, "--for", "2s");
      await sleep(2100);
      return invitation;
    };
    await assert.rejects(opened(t, ended), { code: "invalid_argument", message: /expired/ });
    const foreign = () => team.invite();
    await assert.rejects(opened(t, foreign), { code: "invalid_argument", message: /is for node/ });
  });
});
