// Many calls that share one `AbortSignal`.

import assert from "node:assert/strict";
import { getEventListeners } from "node:events";
import { it } from "node:test";

import { eventually, range } from "./support/processes.js";
import { opened, station } from "./support/stations.js";

const listeners = (signal) => getEventListeners(signal, "abort").length;

it("a signal has one listener for all its calls, and none after them", async (t) => {
  const { address } = await station(t);
  const [node, other] = [await opened(t, address), await opened(t, address)];
  const { signal } = new AbortController();
  const read = (at) => other.read(`live/${at}`, { sources: "open", signal });
  const readers = await Promise.all(range(20).map(read));
  const facts = readers.map((reader) => reader.nextFact({ signal }));
  const sends = range(2000).map((at) => node.send(`live/${at % 20}`, at, { signal }));
  assert.equal(listeners(signal), 1);
  await Promise.all([...facts, ...sends]);
  assert.equal(listeners(signal), 1);
  await other.close();
  assert.equal(listeners(signal), 0);
});

it("a signal aborts 20,000 waiting calls in their order, without a warning", async (t) => {
  const server = await station(t);
  const node = await opened(t, server.address);
  const warn = t.mock.method(process, "emitWarning", () => {});
  const controller = new AbortController();
  const { signal } = controller;
  // An earlier call that has ended must not keep the later ones from listening.
  await node.send("demo/a", 0, { signal });
  await server.kill();
  await eventually(() => node.links[0].state !== "up");
  const aborted = [];
  const send = (at) =>
    node.send("demo/a", at, { signal }).catch((error) => aborted.push(error === "stop" && at));
  const sends = range(20_000).map(send);
  assert.equal(listeners(signal), 1);
  controller.abort("stop");
  await Promise.all(sends);
  assert.deepEqual(aborted, range(20_000));
  assert.equal(listeners(signal), 0);
  assert.equal(warn.mock.callCount(), 0);
});
