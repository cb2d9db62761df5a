// Compares the CPU of the package with that of nats.js on JetStream, and measures how fast a page
// receives. It needs a release build in dist, nats-server, chromium, and an optimised $TIDINGS.
// Usage: node bench/compare.js [ROUNDS]. It exits with 1 if the page misses its target.

import { join } from "node:path";

import { launch, profile, serveFiles } from "../test/support/browser.js";
import { defer, PACKAGE, scratch, start } from "../test/support/processes.js";
import { station } from "../test/support/stations.js";

const PAGE_TARGET = 20_000;
const STREAMED = 200_000;
const AWAITED = 5000;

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
 * Returns once the client is connected.
 * @param {Scope} scope
 * @param {(string | number)[]} args
 */
async function startClient(scope, ...args) {
  const client = start(scope, process.execPath, [join(PACKAGE, "bench/client.js"), ...args]);
  await client.expect(/ready/);
  return client;
}

/**
 * Runs the roles side by side against a new server, and returns the microseconds of each.
 * @param {Scope} scope
 * @param {string} name
 * @param {string[]} roles
 * @param {number} count
 */
async function cpu(scope, name, roles, count) {
  const flags = ["-js", "-sd", scratch(scope), "-a", "127.0.0.1", "-p", "-1"];
  const address =
    name === "nats"
      ? (await start(scope, "nats-server", flags).expect(/127\.0\.0\.1:\d+/))[0]
      : (await station(scope, { flags: ["--keep", "bench"] })).address;
  const clients = [];
  for (const role of roles) clients.push(await startClient(scope, name, role, address, count));
  return Promise.all(clients.map(async (one) => Number((await one.expect(/micros (\S+) /))[1])));
}

/**
 * The facts that a page receives in a second. With `isLive`, a process meanwhile publishes them as
 * fast as it can. Otherwise they wait at the station.
 * @param {Scope} scope
 * @param {boolean} isLive
 */
async function pageRate(scope, isLive) {
  const origin = await serveFiles(scope, PACKAGE);
  const server = await station(scope, { flags: ["--keep", "bench", "--websocket-origin", origin] });
  const browser = await launch();
  defer(scope, () => browser.close());
  const page = await (await profile(scope, browser)).newPage();
  await page.goto(origin);
  await page.addScriptTag({
    type: "importmap",
    content: '{"imports":{"tidings":"/dist/index.js"}}',
  });
  await page.exposeFunction("publish", async () => {
    const publisher = await startClient(scope, "tidings", "pipelined", server.address, STREAMED);
    if (!isLive) await publisher.expect(/micros/);
  });
  return page.evaluate(`(async () => {
    const { tidings } = await import("/bench/clients.js");
    let began;
    const start = () => publish().then(() => (began = performance.now()));
    await tidings("receive", "${server.websocket}", ${STREAMED}, start);
    return ${STREAMED} / (performance.now() - began) * 1000;
  })()`);
}

/** @param {number[]} values */
function median(values) {
  return [...values].sort((one, other) => one - other)[values.length >> 1] ?? NaN;
}

/**
 * @param {number[]} values
 * @param {number} digits
 */
function spread(values, digits) {
  const [low, high] = [Math.min(...values), Math.max(...values)].map((one) => one.toFixed(digits));
  return `${median(values).toFixed(digits)} (${low}–${high})`;
}

/** For each client, the rounds' figures for receiving, pipelined and awaited publishing. */
const micros = { nats: /** @type {number[][]} */ ([]), tidings: /** @type {number[][]} */ ([]) };
const [live, stored] = /** @type {[number[], number[]]} */ ([[], []]);
for (let round = 0; round < Number(process.argv[2] ?? 3); round++) {
  for (const [name, rounds] of Object.entries(micros)) {
    const streamed = await scoped((scope) => cpu(scope, name, ["receive", "pipelined"], STREAMED));
    rounds.push([
      ...streamed,
      ...(await scoped((scope) => cpu(scope, name, ["awaited"], AWAITED))),
    ]);
  }
  live.push(Number(await scoped((scope) => pageRate(scope, true))));
  stored.push(Number(await scoped((scope) => pageRate(scope, false))));
}
console.log("| 256 B | CPU, µs | nats.js, µs | Ratio |\n|---|--:|--:|--:|");
for (const [at, role] of ["Receiving", "`submit`", "`send`"].entries()) {
  const [own = [], peer = []] = [micros.tidings, micros.nats].map((all) =>
    all.map((one) => one[at] ?? NaN),
  );
  const ratios = own.map((value, round) => value / (peer[round] ?? NaN));
  console.log(
    `| ${role} | ${median(own).toFixed(1)} | ${median(peer).toFixed(1)} | ${spread(ratios, 2)} |`,
  );
}
console.log(`Chromium receives ${spread(stored, 0)} waiting facts a second.`);
console.log(
  `Beside their publisher, it receives ${spread(live, 0)}. The target is ${PAGE_TARGET}.`,
);
process.exitCode = median(live) >= PAGE_TARGET ? 0 : 1;
