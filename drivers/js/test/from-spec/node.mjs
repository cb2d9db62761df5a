// A small node that shares no code with tidings, and can make one planted mistake.
// `drivers/cli/tests/commands/conformance/planted.rs` runs it under `tidings conformance`.
// Usage: node.mjs subscriber|publisher PORT MISTAKE [MS_PER_LINE]
// With the last argument, a publisher publishes its standard input at that pace.

import crypto from "node:crypto";
import { once } from "node:events";
import net from "node:net";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { decode, encode } from "../../examples/from-spec/cbor.mjs";
import * as keys from "../../examples/from-spec/keys.mjs";
import { Link } from "../../examples/from-spec/link.mjs";

const [role, port, mistake, msPerLine] = process.argv.slice(2);
const TOPIC = "conformance/facts";
const REALM = keys.sha256("conformance");
const KNOWN = ["subscribed", "refused", "event", "progress", "skipped", "pong"];
const print = (line) => console.log(JSON.stringify(line));

const signer = keys.signerOf(Buffer.alloc(32, 1));
if (mistake === "signs_a_wrong_proof") signer.sign = () => Buffer.alloc(64, 1);
if (mistake === "trusts_any_proof") {
  const { verify } = crypto;
  crypto.verify = (...all) => all[1].includes("HELLO-PROOF") || verify(...all);
}

if (mistake === "reads_only_4_kib") {
  const { readUInt32BE } = Buffer.prototype;
  Buffer.prototype.readUInt32BE = function (...all) {
    const length = readUInt32BE.apply(this, all);
    return length > 4096 ? Infinity : length;
  };
}

/** The sequences of each lane, by their epochs. */
const lanes = new Map();
let position;

/** Orders the facts of one epoch. `next` is undefined while its first facts are held. */
class Sequence {
  seen = new Map();
  held = new Map();

  constructor(isOld) {
    this.isOld = isOld;
  }

  offer(fact, tbs) {
    const first = this.seen.get(fact.seq);
    if (first) {
      if (!first.equals(tbs) && mistake !== "hides_conflicts") print({ notice: "conflict" });
      return;
    }
    this.seen.set(fact.seq, tbs);
    if (fact.one && mistake !== "orders_anycast") return deliver(fact, false);
    if (fact.seq < this.next) return deliver(fact, true);
    if (fact.seq === 1) this.next = 1;
    this.held.set(fact.seq, fact);
    this.release();
    setTimeout(() => this.endHold(fact.seq), 250);
  }

  endHold(seq) {
    while (this.held.has(seq)) {
      const lowest = Math.min(...this.held.keys());
      const isHidden = mistake === "hides_holes" || (mistake === "hides_old_holes" && this.isOld());
      if (this.next && !isHidden) print({ notice: "skipped", first: this.next, last: lowest - 1 });
      this.next = lowest;
      this.release();
    }
  }

  release() {
    for (; this.held.has(this.next); this.held.delete(this.next++)) {
      if (this.isOld() && mistake === "drops_older_epochs") continue;
      deliver(this.held.get(this.next), this.isOld());
    }
  }
}

function deliver({ seq, sealed, payload }, late) {
  if (!sealed) print({ seq, late, payload });
  else if (mistake !== "drops_sealed_facts") print({ notice: "unopened" });
}

function onPublication({ key, tbs, signature }) {
  if (!keys.verify(key, keys.signedBytes(key, tbs), signature)) return;
  const fact = decode(tbs);
  if (!fact.publisher.equals(keys.nodeId(key)) && mistake !== "trusts_the_publisher_field") return;
  if (fact.topic !== TOPIC && mistake !== "ignores_the_topic") return;
  if (!fact.realm.equals(REALM)) return;
  if (fact.one && mistake === "drops_anycast") return;
  const age = Date.now() - fact.published_at;
  if (age > 900_000 || (age < -300_000 && mistake !== "accepts_the_future")) {
    return print({ notice: "dropped" });
  }
  const publisher = mistake === "has_one_sequence" ? "" : key.toString("hex");
  const name = [publisher, fact.topic, fact.one].join();
  const epoch = mistake === "ignores_epoch" ? 0 : (fact.epoch ?? 0);
  if (!lanes.has(name)) lanes.set(name, new Map());
  const lane = lanes.get(name);
  if (!lane.has(epoch)) {
    if (lane.size > 0) print({ notice: "restarted" });
    lane.set(epoch, new Sequence(() => epoch < Math.max(...lane.keys())));
  }
  lane.get(epoch).offer(fact, tbs);
}

async function subscriber(link) {
  const resume = position ? { resume: position } : {};
  link.send("subscribe", { id: 1, realm: REALM, filter: TOPIC, options: {}, ...resume });
  let [left, end] = [0, 0];
  for (;;) {
    const frame = await link.receive();
    const type = frame.frame_type;
    if (type === "subscribed") {
      [left, end] = [frame.resume.count ?? 0, frame.position.offset];
      if (left === 0 || mistake === "resumes_after_the_replay") position = frame.position;
      if (frame.resume.outcome === "expired") print({ notice: "gap" });
    }
    if (type === "event") onPublication(frame.publication);
    if (frame.offset > position?.offset) position.offset = frame.offset;
    const counts = frame.offset > 0 || mistake === "counts_anycast";
    if (type === "event" && counts && --left === 0) position.offset = end;
    if (!KNOWN.includes(type) && mistake === "dies_at_unknown_frames") process.exit(1);
    if (type === "skipped" && mistake !== "ignores_skipped") print({ notice: "gap" });
    if (type === "refused" && mistake !== "ignores_refused") {
      print({ notice: "subscription_refused" });
    }
  }
}

const epoch = mistake === "keeps_one_epoch" ? 1_790_000_000_000_000 : Date.now() * 1000;
const changes = {
  counts_from_0: { seq: 0 },
  names_the_realm: { realm: "conformance" },
  adds_a_key: { sender: "me" },
}[mistake];
let seq = 0;

async function publishLines(link, socket) {
  let id = 0;
  for await (const line of createInterface(process.stdin)) {
    await sleep(Number(msPerLine));
    const number = mistake === "counts_in_one_byte" ? (seq % 255) + 1 : seq + 1;
    const fact = { topic: TOPIC, epoch, seq: number, payload: line };
    if (mistake === "reads_its_clock_once") fact.published_at = epoch / 1000;
    const request = { id: ++id, route: "all", publication: keys.publication(signer, fact) };
    try {
      link.send("publish", request);
      seq++;
    } catch {
      // The line does not fit the station's `max_frame`.
      if (mistake !== "sends_long_lines" || line.length < 1000) continue;
      const body = encode({ version: 1, frame_type: "publish", ...request });
      socket.write(keys.join(Buffer.of(0, 0, body.length >> 8, body.length), body));
    }
  }
}

async function publisher(link, socket) {
  if (msPerLine) {
    publishLines(link, socket);
  } else {
    const fact = { topic: TOPIC, epoch, seq: ++seq, payload: "hello", ...changes };
    link.send("publish", { id: 1, route: "all", publication: keys.publication(signer, fact) });
  }
  for (;;) {
    const frame = await link.receive();
    if (frame.outcome === "no_subscriber" && mistake === "slowly_reuses_numbers") {
      await sleep(1500);
      seq--;
    }
  }
}

for (;;) {
  const socket = net.connect(Number(port), "127.0.0.1");
  try {
    await once(socket, "connect");
    const link = new Link({ socket, binding: Buffer.alloc(32) });
    await link.handshake(signer);
    await { subscriber, publisher }[role](link, socket);
  } catch (error) {
    console.error(error.message);
  }
  socket.destroy();
  await sleep(50);
}
