// Measures how fast a page receives. It needs a release build in dist, chromium, and an optimised
// $TIDINGS. Usage: node bench/page.js [ROUNDS]. It exits with 1 if the page misses its target.

import { join } from "node:path";

import { launch, profile, serveFiles } from "../test/support/browser.js";
import { defer, PACKAGE, start } from "../test/support/processes.js";
import { station } from "../test/support/stations.js";

const PAGE_TARGET = 20_000;
const STREAM = { count: 200_000, size: 256, sources: "open" };

/** @typedef {{after(cleanup: () => Promise<void>): void}} Scope */

/**
 * Ends the processes that `body` has started.
 * @template T
 * @param {(scope: Scope) => Promise<T>} body
 */
async function scoped(body) {
  let end = async () => {};
  try {
    return await body({ after: (cleanup) => (end = cleanup) });
  } finally {
    await end();
  }
}

/**
 * The facts that a page receives in a second. With `isLive`, a process meanwhile publishes them as
 * fast as it can. Otherwise they wait at the station.
 * @param {Scope} scope
 * @param {boolean} isLive
 */
async function pageRate(scope, isLive) {
  const origin = await serveFiles(scope, PACKAGE);
  const flags = ["--keep", "bench=1d", "--websocket-origin", origin];
  const server = await station(scope, { flags });
  const browser = await launch();
  defer(scope, () => browser.close());
  const page = await (await profile(scope, browser)).newPage();
  await page.goto(origin);
  await page.addScriptTag({
    type: "importmap",
    content: '{"imports":{"tidings":"/dist/index.js"}}',
  });
  await page.exposeFunction("publish", async () => {
    const job = JSON.stringify({ ...STREAM, role: "submit", address: server.address });
    const publisher = start(scope, process.execPath, [join(PACKAGE, "bench/client.js"), job]);
    await publisher.expect(/ready/);
    publisher.child.stdin.write("\n");
    if (!isLive) await publisher.expect(/done/);
  });
  const job = JSON.stringify({ ...STREAM, role: "read", address: server.websocket });
  return page.evaluate(`(async () => {
    const { tidings } = await import("/bench/clients.js");
    let began;
    const start = () => publish().then(() => (began = performance.now()));
    await tidings(${job}, start);
    return ${STREAM.count} / (performance.now() - began) * 1000;
  })()`);
}

/** @param {number[]} values */
function median(values) {
  return [...values].sort((one, other) => one - other)[values.length >> 1] ?? NaN;
}

/** @param {number[]} values */
function spread(values) {
  const [middle, low, high] = [median(values), Math.min(...values), Math.max(...values)];
  return `${middle.toFixed()} (${low.toFixed()}–${high.toFixed()})`;
}

const [live, stored] = /** @type {[number[], number[]]} */ ([[], []]);
for (let round = 0; round < Number(process.argv[2] ?? 3); round++) {
  live.push(Number(await scoped((scope) => pageRate(scope, true))));
  stored.push(Number(await scoped((scope) => pageRate(scope, false))));
}
console.log(`Chromium receives ${spread(stored)} waiting facts a second.`);
console.log(`Beside their publisher, it receives ${spread(live)}. The target is ${PAGE_TARGET}.`);
process.exitCode = median(live) >= PAGE_TARGET ? 0 : 1;
