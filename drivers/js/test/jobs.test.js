// Workers take a job only when their program asks for one, so that stopping loses none.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { describe, it } from "node:test";

import { publication, signerOf } from "../examples/from-spec/keys.mjs";
import { dial, Link } from "../examples/from-spec/link.mjs";
import { defer, PACKAGE, range, start } from "./support/processes.js";
import { opened, payloads, station, take } from "./support/stations.js";

const work = (node) => node.read("live/jobs", { sources: "open", worker: true });
const sorted = (numbers) => numbers.toSorted((one, two) => one - two);

async function submit(node, count) {
  for (const number of range(count)) await node.submit("live/jobs", number, { anycast: true });
  await node.flush();
}

/** Starts a process in which `code` handles each `job`. SIGTERM lets it finish the present one. */
async function worker(t, address, code) {
  const program = `
    import { setTimeout as sleep } from "node:timers/promises";
    import WebSocket from "ws";
    import { open } from "tidings";
    const node = await open("${address}", { WebSocket });
    const jobs = await node.read("live/jobs", { sources: "open", worker: true });
    process.on("SIGTERM", () => void jobs.close());
    console.log("waiting for jobs");
    for await (const job of jobs.facts()) {
      ${code}
      console.log("done", job.payload);
    }
    await node.close();`;
  const started = start(t, process.execPath, ["--input-type=module", "-e", program], {
    cwd: PACKAGE,
    env: { ...process.env, FORCE_COLOR: "0" },
  });
  await started.expect(/waiting for jobs/);
  return started;
}

/** Stops a worker, and returns the jobs that it has done. */
async function stop(started) {
  const closed = once(started.child, "close");
  started.child.kill("SIGTERM");
  assert.deepEqual(await closed, [0, null], started.output);
  return [...started.output.matchAll(/^done (\d+)$/gm)].map(([, number]) => Number(number));
}

describe("jobs", { concurrency: 2 }, () => {
  it("each job runs once while three workers are replaced", async (t) => {
    const { address } = await station(t);
    const begin = () => worker(t, address, "await sleep(50);");
    const [old, fresh, done] = [await Promise.all(range(3).map(begin)), [], []];
    const burst = submit(await opened(t, address), 120);
    for (const one of old) await one.expect(/done/);
    for (const one of old) {
      done.push(...(await stop(one)));
      fresh.push(await begin());
    }
    await burst;
    for (const one of fresh) done.push(...(await stop(one)));
    assert.deepEqual(sorted(done), range(120));
  });

  for (const link of ["address", "websocket"]) {
    it(`a job is accepted while it blocks the thread, at a station's ${link}`, async (t) => {
      const server = await station(t);
      const forever = "Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);";
      await worker(t, server[link], forever);
      const sender = await opened(t, server.address);
      assert.ok((await sender.send("live/jobs", 1, { anycast: true })).routed);
    });
  }

  it("a worker gets no job while its program is busy", async (t) => {
    const { address } = await station(t);
    const [busy, free] = [
      await work(await opened(t, address)),
      await work(await opened(t, address)),
    ];
    const burst = submit(await opened(t, address), 20);
    const done = [...(await take(busy, 1)), ...(await take(free, 19))];
    await burst;
    assert.deepEqual(sorted(payloads(done)), range(20));
  });

  it("aborted reads lose no job", async (t) => {
    const { address } = await station(t);
    const [jobs, done] = [await work(await opened(t, address)), []];
    let isOver = false;
    const burst = submit(await opened(t, address), 30).finally(() => (isOver = true));
    while (!isOver) {
      await jobs.nextFact({ signal: AbortSignal.timeout(1) }).then(
        (job) => done.push(job.payload),
        (error) => assert.equal(error.name, "TimeoutError"),
      );
    }
    await burst;
    assert.deepEqual(sorted(done), range(30));
  });

  it("close counts the pushed jobs that the program has not read", async (t) => {
    const { address } = await station(t, { scheme: "tls" });
    const node = await opened(t, address);
    const jobs = await work(node);
    // This sender lacks the capability for jobs, so the station pushes them.
    const [channel, signer] = [await dial(address), signerOf(randomBytes(32))];
    defer(t, () => channel.socket.destroy());
    const link = new Link(channel);
    await link.handshake(signer);
    for (const seq of range(3, 1)) {
      const job = { topic: "live/jobs", epoch: 1, seq, one: 1, payload: "paint" };
      link.send("publish", { id: seq, route: "one", publication: publication(signer, job) });
      assert.equal((await link.receive()).outcome, "routed");
    }
    await take(jobs, 1);
    // The answer follows the jobs on the worker's link.
    await node.send("live/other", 1);
    await assert.rejects(node.close(), { code: "unread_jobs", count: 2 });
  });
});
