import assert from "node:assert/strict";
import { describe, it } from "node:test";

import { eventually, PATIENCE } from "./support/processes.js";
import { opened, realm, site } from "./support/stations.js";

import { invite } from "tidings";

const flags = ["--presence", "members"];

async function changeWhere(view, matches) {
  const signal = AbortSignal.timeout(PATIENCE);
  for (;;) {
    const change = await view.changed({ signal });
    if (matches(change)) return change;
  }
}

describe("a view of presence", { concurrency: 2 }, () => {
  it("needs the filter in its pass, and follows a member across renewals", async (t) => {
    const team = await realm(t, { flags });
    const inviter = await team.invite("site", "--inviter", "demo/acme/**");
    const pump = await opened(t, await team.invite("pump"));
    const limited = await opened(t, (id) => invite(inviter, id, { read: ["demo/acme/**"] }));
    await assert.rejects(limited.presence("demo"), { code: "refused", reason: "not_permitted" });

    let requests = 0;
    const pass = { read: ["demo/_presence"], life: 3000 };
    const page = await opened(t, (id) => (requests++, invite(inviter, id, pass)));
    const members = await page.presence("demo");
    const { since, ...rest } = members.get("pump");
    assert.ok(since instanceof Date);
    assert.deepEqual(rest, {
      id: pump.id,
      name: "pump",
      online: true,
      state: "online",
      reason: undefined,
    });
    assert.deepEqual([members.get(page.id), members.missingStations], [undefined, 0]);

    await eventually(() => requests >= 3);
    await pump.close();
    const { member } = await changeWhere(
      members,
      ({ member }) => member?.id === pump.id && member.reason,
    );
    assert.deepEqual([member.online, member.state, member.reason], [false, "offline", "closed"]);
    await team.revoke("pump");
    const removal = await changeWhere(members, ({ kind }) => kind === "removed");
    assert.deepEqual([removal.member.id, members.get("pump")], [pump.id, undefined]);
  });

  it("gets a new invitation after a refusal, and keeps its members after a close", async (t) => {
    const team = await realm(t, { flags });
    await team.invite("pump");
    const host = site(team);
    const guest = await opened(t, host.invite);
    const members = await guest.presence("demo");
    await team.revoke(guest.id);
    await eventually(() => host.requests > 1 && members.status === "live");

    await guest.close();
    const pump = members.values().find(({ name }) => name === "pump");
    assert.equal(pump.reason, "not_seen");
    assert.deepEqual([members.get("pump"), members.get(pump.id)], [pump, pump]);
    assert.deepEqual([members.status, await members.changed()], ["offline", undefined]);
  });
});
