// A link to a station: TLS with a certificate, frames and the handshake (WIRE.md sections 1 and 8).

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import tls from "node:tls";
import { decode, encode } from "./cbor.mjs";
import { join, nodeId, rawKey, sha384, verify } from "./keys.mjs";

/** @import { Socket } from "node:net" */
/** @import { Fields } from "./cbor.mjs" */
/** @import { Signer } from "./keys.mjs" */
/** @typedef {{ socket: Socket, binding: Buffer, station?: Buffer }} Channel */

const ALPN = "tidings/1";
const HANDSHAKE_FRAME = 4096;
const MAX_FRAME = 1 << 20;
/** The capabilities `records` and `rules`, without which a refusal hides its reason. */
const CAPABILITIES = 8 | 512;
const SILENCE_MS = 30_000;

/**
 * Connects to `tls://NODEID@HOST:PORT`, and pins the station's key (section 8.1).
 * @param {string} address @returns {Promise<Channel>}
 */
export async function dial(address) {
  const [, id, host, port] = /^tls:\/\/([0-9a-f]{64})@\[?(.+?)\]?:(\d+)$/.exec(address) ?? [];
  if (!id) throw new Error("write the address as tls://NODEID@HOST:PORT");
  const station = Buffer.from(id, "hex");
  const socket = tls.connect({
    host,
    port: Number(port),
    minVersion: "TLSv1.3",
    ALPNProtocols: [ALPN],
    // No authority has signed the certificate. The pin below takes the place of that check.
    rejectUnauthorized: false,
  });
  socket.setTimeout(SILENCE_MS, () => socket.destroy(new Error("the station is silent")));
  await once(socket, "secureConnect");
  try {
    const shown = socket.getPeerX509Certificate();
    if (!shown || !nodeId(rawKey(shown.publicKey)).equals(station)) {
      throw new Error("wrong_station");
    }
    if (socket.alpnProtocol !== ALPN) throw new Error("wrong_alpn");
  } catch (error) {
    socket.destroy();
    throw error;
  }
  const context = join(Buffer.alloc(32), station);
  const binding = socket.exportKeyingMaterial(32, "EXPORTER-tidings-v1", context);
  return { socket, binding, station };
}

export class Link {
  #channel;
  #chunks;
  #input = Buffer.alloc(0);
  #ownLimit = HANDSHAKE_FRAME;
  #stationLimit = HANDSHAKE_FRAME;

  /** @param {Channel} channel */
  constructor(channel) {
    this.#channel = channel;
    this.#chunks = channel.socket[Symbol.asyncIterator]();
  }

  /** Proves this node's key, and checks the station's proof. @param {Signer} signer */
  async handshake({ key, sign }) {
    const opener = this.send("opener", { first: 1, last: 1 });
    const challenge = await this.#expect("challenge");
    const [own, station, nonce] = [nodeId(key), nodeId(challenge.key), randomBytes(32)];
    if (challenge.profile !== "ed25519") throw new Error("profile_mismatch");
    if (this.#channel.station?.equals(station) === false) throw new Error("wrong_station");

    const start = join(this.#channel.binding, sha384(opener), sha384(encode(challenge)));
    const offer = { capabilities: CAPABILITIES, max_frame: MAX_FRAME, nonce };
    const ours = join(start, own, station, parameters(offer), challenge.nonce);
    const proof = sign(join("TIDINGS-CONNECT-PROOF-V1\0", ours));
    const connect = this.send("connect", {
      key,
      role: "node",
      profile: "ed25519",
      proof,
      ...offer,
    });

    const hello = await this.#expect("hello");
    const theirs = join(start, sha384(connect), station, own, parameters(challenge), nonce);
    if (!verify(challenge.key, join("TIDINGS-HELLO-PROOF-V1\0", theirs), hello.proof)) {
      throw new Error("proof_invalid");
    }
    [this.#ownLimit, this.#stationLimit] = [MAX_FRAME, challenge.max_frame];
  }

  /** Returns the frame's body. @param {string} type @param {Fields} fields */
  send(type, fields) {
    const body = encode({ version: 1, frame_type: type, ...fields });
    if (body.length > this.#stationLimit) throw new Error("frame_too_large");
    const length = Buffer.alloc(4);
    length.writeUInt32BE(body.length);
    this.#channel.socket.write(join(length, body));
    return body;
  }

  /** The next frame other than `ping`, which is answered here. */
  async receive() {
    for (;;) {
      const frame = await this.#frame();
      if (frame.frame_type === "goodbye") throw new Error(`${frame.reason} ${frame.detail}`);
      if (frame.frame_type !== "ping") return frame;
      this.send("pong", { nonce: frame.nonce });
    }
  }

  /** @param {string} type */
  async #expect(type) {
    const frame = await this.#frame();
    if (frame.refusal) throw new Error(`refused by the station: ${frame.refusal}`);
    if (frame.frame_type !== type) throw new Error("unexpected_frame");
    return frame;
  }

  async #frame() {
    const length = (await this.#take(4)).readUInt32BE();
    if (length > this.#ownLimit) throw new Error("frame_too_large");
    const frame = decode(await this.#take(length));
    if (frame.version !== 1) throw new Error("bad_version");
    return frame;
  }

  /** @param {number} length */
  async #take(length) {
    while (this.#input.length < length) {
      const { done, value } = await this.#chunks.next();
      if (done) throw new Error("the station has closed the link");
      this.#input = Buffer.concat([this.#input, value]);
    }
    const taken = this.#input.subarray(0, length);
    this.#input = this.#input.subarray(length);
    return taken;
  }
}

/** The role `node`, and what one side has announced, as both proofs sign them. @param {Fields} side */
function parameters({ capabilities, max_frame, nonce }) {
  const bytes = Buffer.alloc(13);
  bytes.writeBigUInt64BE(BigInt(capabilities), 1);
  bytes.writeUInt32BE(max_frame, 9);
  return join(bytes, nonce);
}
