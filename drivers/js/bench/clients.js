// The two ends of a benchmark. They run under Node, and those of tidings also in a page.

const TOPIC = "bench/a";
const SUBJECT = "bench.a";
const BYTES = 256;
/** The most publications without an acknowledgement that nats.js is allowed. */
const WINDOW = 1000;

/**
 * @typedef {"receive" | "pipelined" | "awaited"} Role
 * @typedef {(role: Role, address: string, count: number, start: () => unknown) => Promise<void>} Client
 * A client calls `start` once it is connected, and returns after the last message.
 */

/** @param {number} number */
function message(number) {
  const bytes = new Uint8Array(BYTES);
  [bytes[0], bytes[1], bytes[2]] = [number, number >> 8, number >> 16];
  return bytes;
}

/**
 * @param {unknown} payload
 * @param {number} number
 */
function check(payload, number) {
  const [low = 0, middle = 0, high = 0] = /** @type {Uint8Array} */ (payload);
  if ((low | (middle << 8) | (high << 16)) !== number) throw new Error(`${number} is missing`);
}

/** @type {Client} */
export async function tidings(role, address, count, start) {
  const node = await (await import("tidings")).open(address);
  const reader = role === "receive" ? await node.read(TOPIC, { sources: "open" }) : undefined;
  await start();
  for (let number = 0; number < count; number++) {
    if (reader) check((await reader.nextFact())?.payload, number);
    else if (role === "pipelined") await node.submit(TOPIC, message(number));
    else await node.send(TOPIC, message(number));
  }
  await node.flush();
}

/** @type {Client} */
export async function nats(role, address, count, start) {
  const { connect } = await import("@nats-io/transport-node");
  const { jetstreamManager } = await import("@nats-io/jetstream");
  const manager = await jetstreamManager(await connect({ servers: address }));
  await manager.streams.add({ name: "bench", subjects: [SUBJECT] });
  const stream = manager.jetstream();
  let number = 0;
  if (role === "receive") {
    const messages = await (await stream.consumers.get("bench")).consume({ max_messages: WINDOW });
    start();
    for await (const { data } of messages) {
      check(data, number++);
      if (number === count) return;
    }
  }
  start();
  /** @type {Promise<unknown>[]} */
  const pending = [];
  const window = role === "pipelined" ? WINDOW : 1;
  for (; number < count; number++) {
    await pending[number % window];
    pending[number % window] = stream.publish(SUBJECT, message(number));
  }
  await Promise.all(pending);
}
