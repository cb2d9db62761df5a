import assert from "node:assert/strict";
import { it } from "node:test";

import { range } from "../support/processes.js";
import { history, opened, payloads, station } from "../support/stations.js";

it("calls beyond the limit of the line are refused, and all others arrive in order", async (t) => {
  const node = await opened(t, (await station(t)).address);
  const results = await Promise.allSettled(range(105_000).map((at) => node.submit("demo/a", at)));
  await node.flush();
  const taken = results.findIndex(({ status }) => status === "rejected");
  assert.ok(taken >= 100_000);
  assert.ok(results.slice(taken).every(({ reason }) => reason.reason === "too_many_waiting"));
  assert.deepEqual(payloads(await history(node, "demo/a")), range(taken));
});
