import assert from "node:assert/strict";
import { it } from "node:test";

import { opened, realm } from "./support/stations.js";

it("a call has a reply, or says why not", async (t) => {
  const team = await realm(t);
  const [alice, bob] = [await opened(t, await team.invite()), await opened(t, await team.invite())];
  const service = await alice.serve("demo", "echo");
  const call = (options, name = "echo") =>
    bob.call("demo", alice.id, name, Uint8Array.of(7), options);

  const answered = call();
  const request = await service.next();
  assert.equal(request.caller, bob.id);
  assert.throws(() => request.reply("text"), { code: "invalid_argument" });
  assert.equal(request.reply(request.body), true);
  assert.throws(() => request.fail("again"), { code: "closed" });
  assert.deepEqual(await answered, Uint8Array.of(7));

  const failed = call();
  (await service.next()).fail("no stock");
  await assert.rejects(failed, { code: "call_failed", reason: "failed", text: "no stock" });
  await assert.rejects(call({}, "other"), { code: "call_failed", reason: "no_responder" });
  await assert.rejects(call({ timeout: 300 }), { code: "call_failed", reason: "timed_out" });
  await assert.rejects(call({ signal: AbortSignal.timeout(100) }), { name: "TimeoutError" });
  await assert.rejects(bob.call("demo", "12", "echo"), { code: "invalid_argument" });

  const serving = (async () => {
    for await (const request of service) request.fail("too late");
  })();
  await alice.close();
  await serving;
  await assert.rejects(alice.serve("demo", "echo"), { code: "closed" });
});
