// Plays each role with tidings and with nats.js. The client of tidings also runs in a page.

const TOPIC = "bench/load/data";
const SUBJECT = "bench.data";
const QUEUE = "bench.jobs";
const PATIENCE = 60_000;

/**
 * @typedef {object} Job
 * @property {string} role
 * @property {string} address
 * @property {string} [certificate]
 * @property {"open" | "invited"} sources
 * @property {string} [service]
 * @property {number} count
 * @property {number} size
 * @property {boolean} [nested]
 * @property {number} at_once
 *
 * @typedef {(line: string) => Promise<unknown>} Report
 * @typedef {(job: Job, report: Report) => Promise<void>} Client
 * A client awaits `report` once it is connected, and returns after the last message.
 */

/**
 * @param {Job} job
 * @param {number} number
 */
function bytes(job, number) {
  const all = new Uint8Array(job.size);
  [all[0], all[1], all[2]] = [number, number >> 8, number >> 16];
  return all;
}

/** @param {Job} job */
function records(job) {
  return Array.from({ length: job.nested ? job.size : 0 }, (_, id) => {
    return { id, name: `item ${id}`, tags: ["red", "large"], place: { x: id + 0.37, free: true } };
  });
}

/**
 * @param {Job} job
 * @param {number} number
 * @param {any} value
 */
function check(job, number, value) {
  const found = job.nested ? value.number : value[0] | (value[1] << 8) | (value[2] << 16);
  const { length } = job.nested ? value.items : value;
  if (found !== number || length !== job.size) throw new Error(`message ${number} is missing`);
}

/**
 * Jobs have no order, so this accepts each number once.
 * @param {Job} job
 * @param {Set<number>} done
 * @param {any} value
 */
function checkJob(job, done, value) {
  const number = value[0] | (value[1] << 8) | (value[2] << 16);
  check(job, number, value);
  if (done.has(number)) throw new Error(`job ${number} is repeated`);
  done.add(number);
}

/**
 * Runs `step` for each number, with up to `job.at_once` of them pending.
 * @param {Job} job
 * @param {(number: number) => Promise<unknown>} step
 */
async function inTurns(job, step) {
  let next = 0;
  const lanes = Array.from({ length: job.at_once }, async () => {
    while (next < job.count) await step(next++);
  });
  await Promise.all(lanes);
}

/** @type {Client} */
export async function tidings(job, report) {
  const [{ open }, { role, count, sources }] = [await import("tidings"), job];
  // This also loads the module, which the role "open" must not count.
  const node = await open(job.address);
  if (role === "open") await node.close();
  let reader = role === "read" ? await node.read(TOPIC, { sources }) : undefined;
  const worker = role === "work" ? await node.read(TOPIC, { sources, worker: true }) : undefined;
  const service = role === "serve" ? await node.serve("bench", "echo") : undefined;
  await report(`ready ${node.id}`);
  if (role === "replay") reader = await node.read(TOPIC, { sources, since: "start" });
  if (reader) {
    for (let n = 0; n < count; n++) check(job, n, (await reader.nextFact())?.payload);
  } else if (worker) {
    const done = new Set();
    while (done.size < count) checkJob(job, done, (await worker.nextFact())?.payload);
  } else if (role === "assign") {
    for (let n = 0; n < count; n++) await node.submit(TOPIC, bytes(job, n), { anycast: true });
    await node.flush();
  } else if (service) {
    for (let n = 0; n < count; n++) {
      const request = await service.next();
      request?.reply(request.body);
    }
  } else if (role === "view") {
    const view = await node.latest("bench/load/*", { sources });
    for (let n = 0; n < count; n++) check(job, n, view.get(`bench/load/${n}`)?.payload);
  } else if (role === "call") {
    await inTurns(job, async (n) => {
      check(job, n, await node.call("bench", job.service ?? "", "echo", bytes(job, n)));
    });
  } else if (role === "open") {
    for (let n = 0; n < count; n++) {
      const fresh = await open(job.address);
      await fresh.send(TOPIC, bytes(job, n));
      await fresh.close();
    }
  } else {
    const items = records(job);
    for (let number = 0; number < count; number++) {
      const value = job.nested ? { number, items } : bytes(job, number);
      await (role === "send" ? node.send(TOPIC, value) : node.submit(TOPIC, value));
    }
    await node.flush();
  }
}

/** @type {Client} */
export async function nats(job, report) {
  const { connect } = await import("@nats-io/transport-node");
  const { DeliverPolicy, jetstream } = await import("@nats-io/jetstream");
  const { role, count } = job;
  const options = { servers: job.address, tls: { caFile: job.certificate } };
  const client = await connect(options);
  const stream = jetstream(client, { timeout: PATIENCE });
  const subscribe = async () => (await stream.consumers.getPushConsumer("bench")).consume();
  const messages = role === "read" ? await subscribe() : undefined;
  const requests = role === "serve" ? client.subscribe("echo", { max: count }) : undefined;
  const queue = role === "work" ? await stream.consumers.get("jobs", "workers") : undefined;
  await client.flush();
  await report("ready");
  let number = 0;
  if (role === "read" || role === "replay") {
    for await (const message of messages ?? (await subscribe())) {
      check(job, number++, job.nested ? message.json() : message.data);
      if (number === count) return;
    }
    throw new Error(`message ${number} is missing`);
  } else if (queue) {
    const done = new Set();
    for await (const message of await queue.consume({ max_messages: 1 })) {
      checkJob(job, done, message.data);
      message.ack();
      if (done.size === count) return;
    }
    throw new Error("the consumer has ended");
  } else if (requests) {
    for await (const request of requests) request.respond(request.data);
  } else if (role === "view") {
    // This is the consumer with which @nats-io/kv watches a bucket.
    const watch = { deliver_policy: DeliverPolicy.LastPerSubject, filter_subjects: "$KV.bench.>" };
    const consumer = await stream.consumers.getPushConsumer("KV_bench", watch);
    const values = new Map();
    for await (const { subject, data } of await consumer.consume()) {
      if (values.set(subject, data).size === count) break;
    }
    for (let n = 0; n < count; n++) check(job, n, values.get(`$KV.bench.${n}`));
  } else if (role === "call") {
    await inTurns(job, async (n) => {
      check(job, n, (await client.request("echo", bytes(job, n), { timeout: PATIENCE })).data);
    });
  } else if (role === "open") {
    for (let n = 0; n < count; n++) {
      const fresh = await connect(options);
      await jetstream(fresh).publish(SUBJECT, bytes(job, n));
      await fresh.close();
    }
  } else {
    const items = records(job);
    await inTurns(job, (number) => {
      const value = job.nested ? JSON.stringify({ number, items }) : bytes(job, number);
      return stream.publish(role === "assign" ? QUEUE : SUBJECT, value);
    });
  }
}
