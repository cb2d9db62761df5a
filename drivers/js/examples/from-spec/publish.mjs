// A publisher on Node's own modules, written from vectors/WIRE.md. It does not use the package.
//
//     tidings up team --group demo/acme --keep 7d --sealed 'demo/acme/**' \
//         --listen tls://0.0.0.0:7400
//     tidings invite team alice --host example.com
//     node publish.mjs tls://NODEID@example.com:7400 alice/node.key demo/doors opened closed
//
// The address is in alice/node.toml, and the topic's first segment is the realm. The program does
// not seal, so its topic must lie outside the group, and `--sealed` keeps a new realm from sealing
// those topics too. It does not resend either.

import { readFileSync } from "node:fs";
import { publication, signerOf } from "./keys.mjs";
import { Link, dial } from "./link.mjs";

/** @param {string[]} words */
async function main([address, keyFile, topic, ...payloads]) {
  if (!address || !keyFile || !topic) throw new Error("usage: ADDRESS KEY_FILE TOPIC TEXT...");
  const [, seed] =
    /^tidings-key-v1 ed25519 ([0-9a-f]{64})$/m.exec(readFileSync(keyFile, "utf8")) ?? [];
  if (!seed) throw new Error("the key file is not one of tidings keygen");
  const signer = signerOf(Buffer.from(seed, "hex"));

  const channel = await dial(address);
  try {
    const link = new Link(channel);
    await link.handshake(signer);
    // A lasting publisher also stores its epoch, in case the clock goes back (section 6).
    const epoch = Date.now() * 1000;
    for (const [index, payload] of payloads.entries()) {
      const seq = index + 1;
      const fact = publication(signer, { topic, epoch, seq, payload });
      link.send("publish", { id: seq, route: "all", publication: fact });
      let answer;
      do answer = await link.receive();
      while (answer.frame_type !== "published");
      if (answer.reason) throw new Error(`refused: ${answer.reason}`);
      console.log(answer.outcome);
    }
    link.send("goodbye", { reason: "normal", detail: "" });
  } finally {
    channel.socket.destroySoon();
  }
}

main(process.argv.slice(2)).catch((/** @type {Error} */ error) => {
  console.error(error.message);
  process.exitCode = 1;
});
