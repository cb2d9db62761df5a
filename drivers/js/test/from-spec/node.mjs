// A small node that shares no code with tidings, and can make one planted mistake.
// `drivers/cli/tests/commands/conformance/planted.rs` runs it under `tidings conformance`.
// Usage: node.mjs subscriber|publisher PORT MISTAKE

import crypto from "node:crypto";
import { once } from "node:events";
import net from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import { decode } from "../../examples/from-spec/cbor.mjs";
import * as keys from "../../examples/from-spec/keys.mjs";
import { Link } from "../../examples/from-spec/link.mjs";

const [role, port, mistake] = process.argv.slice(2);
const TOPIC = "conformance/facts";
const REALM = keys.sha256("conformance");
const print = (line) => console.log(JSON.stringify(line));

const signer = keys.signerOf(Buffer.alloc(32, 1));
if (mistake === "signs_a_wrong_proof") signer.sign = () => Buffer.alloc(64, 1);
if (mistake === "trusts_any_proof") {
  const { verify } = crypto;
  crypto.verify = (...all) => all[1].includes("HELLO-PROOF") || verify(...all);
}

/** The next number and the held facts of each sequence. */
const lanes = new Map();
let position;

function onPublication({ key, tbs, signature }) {
  if (!keys.verify(key, keys.signedBytes(key, tbs), signature)) return;
  const fact = decode(tbs);
  if (!fact.publisher.equals(keys.nodeId(key)) && mistake !== "trusts_the_publisher_field") return;
  if (fact.topic !== TOPIC && mistake !== "ignores_the_topic") return;
  if (!fact.realm.equals(REALM)) return;
  const name = [
    mistake === "has_one_sequence" ? "" : key.toString("hex"),
    mistake === "ignores_epoch" ? "" : fact.epoch,
    fact.topic,
  ].join();
  if (!lanes.has(name)) lanes.set(name, { next: 1, held: new Map() });
  const lane = lanes.get(name);
  if (fact.seq >= lane.next) lane.held.set(fact.seq, fact);
  for (let next; (next = lane.held.get(lane.next)); lane.held.delete(lane.next++)) {
    if (!next.sealed) print({ seq: next.seq, late: false, payload: next.payload });
    else if (mistake !== "drops_sealed_facts") print({ notice: "unopened" });
  }
}

async function subscriber(link) {
  const resume = position ? { resume: position } : {};
  link.send("subscribe", { id: 1, realm: REALM, filter: TOPIC, options: {}, ...resume });
  for (;;) {
    const frame = await link.receive();
    const type = frame.frame_type;
    if (type === "subscribed") {
      const replays = frame.resume.outcome === "resumed" && frame.resume.count > 0;
      if (!replays || mistake === "resumes_after_the_replay") position = frame.position;
      if (frame.resume.outcome === "expired") print({ notice: "gap" });
    }
    if (type === "event") onPublication(frame.publication);
    if (frame.offset > position?.offset) position.offset = frame.offset;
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

async function publisher(link) {
  const fact = { topic: TOPIC, epoch, seq: ++seq, payload: "hello", ...changes };
  link.send("publish", { id: 1, route: "all", publication: keys.publication(signer, fact) });
  for (;;) await link.receive();
}

for (;;) {
  const socket = net.connect(Number(port), "127.0.0.1");
  try {
    await once(socket, "connect");
    const link = new Link({ socket, binding: Buffer.alloc(32) });
    await link.handshake(signer);
    await { subscriber, publisher }[role](link);
  } catch (error) {
    console.error(error.message);
  }
  socket.destroy();
  await sleep(50);
}
