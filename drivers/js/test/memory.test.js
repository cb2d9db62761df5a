import assert from "node:assert/strict";
import { it } from "node:test";

import { range } from "./support/processes.js";
import { opened, station } from "./support/stations.js";

it("the module's memory grows in few steps, and stays close to what a view holds", async (t) => {
  const instantiate = t.mock.method(WebAssembly, "instantiate");
  const node = await opened(t, (await station(t)).address);
  // Node has modules of its own.
  const loaded = await Promise.all(instantiate.mock.calls.map((call) => call.result));
  const { memory } = loaded.findLast((one) => one.instance).instance.exports;
  const view = await node.latest("demo/**", { sources: "open" });
  const [first, value, sizes] = [memory.buffer.byteLength, new Uint8Array(32 << 10), new Set()];
  assert.ok(first < 4 << 20, `an empty view has ${first} bytes`);

  for (const at of range(300)) {
    await node.send(`demo/${at}`, value);
    sizes.add(memory.buffer.byteLength);
  }
  const grown = memory.buffer.byteLength - first;
  const held = view.values().length * value.length;
  assert.ok(grown > held / 2 && grown < held * 2, `${grown} bytes hold ${held}`);
  assert.ok(sizes.size < 20, `it has had ${sizes.size} sizes`);
});
