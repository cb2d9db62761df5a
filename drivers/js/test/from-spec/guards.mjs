// Dials a test's station in ways that it must refuse, and prints the station's answer.
// `drivers/cli/tests/daily_use/standard_tls.rs` runs it.
// Usage: guards.mjs SCENE ADDRESS MEMBER_KEY_FILE OTHER_KEY_FILE

import { once } from "node:events";
import { readFileSync } from "node:fs";
import tls from "node:tls";
import { nodeId, publication, signerOf } from "../../examples/from-spec/keys.mjs";
import { Link, dial } from "../../examples/from-spec/link.mjs";

const [scene, address, ...files] = process.argv.slice(2);
const [member, other] = files.map((file) =>
  signerOf(Buffer.from(readFileSync(file, "utf8").trim().slice(-64), "hex")),
);

async function publish(channel, dialler, publisher = dialler, changes = {}) {
  const link = new Link(channel);
  await link.handshake(dialler);
  const fact = { topic: "demo/doors", epoch: Date.now() * 1000, seq: 1, payload: scene };
  const object = publication(publisher, { ...fact, ...changes });
  link.send("publish", { id: 1, route: "all", publication: object });
  const answer = await link.receive();
  return answer.reason ?? answer.outcome;
}

/** Forwards the plaintext of one connection into a session of its own with the station. */
async function relay() {
  const far = await dial(address);
  const files = { key: readFileSync("relay.pem"), cert: readFileSync("relay.pem") };
  const server = tls.createServer({ ...files, ALPNProtocols: ["tidings/1"] }, (near) =>
    near.pipe(far.socket).pipe(near),
  );
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { port: server.address().port, station: far.station };
}

const scenes = {
  honest: async () => publish(await dial(address), member),
  async pinned_relay() {
    const { port, station } = await relay();
    return publish(await dial(`tls://${station.toString("hex")}@127.0.0.1:${port}`), member);
  },
  // Even a dialler that omits the pin gives the relay no proof that it can use.
  async unpinned_relay() {
    const { port, station } = await relay();
    const socket = tls.connect(port, "127.0.0.1", { rejectUnauthorized: false });
    await once(socket, "secureConnect");
    const context = Buffer.concat([Buffer.alloc(32), station]);
    const binding = socket.exportKeyingMaterial(32, "EXPORTER-tidings-v1", context);
    return publish({ socket, binding }, member);
  },
  local_binding: async () =>
    publish({ ...(await dial(address)), binding: Buffer.alloc(32) }, member),
  borrowed_key: async () => publish(await dial(address), { key: member.key, sign: other.sign }),
  borrowed_id: async () =>
    publish(await dial(address), other, other, { publisher: nodeId(member.key) }),
  borrowed_publication: async () => publish(await dial(address), other, member),
};

console.log(await scenes[scene]().catch((error) => error.message));
process.exit();
