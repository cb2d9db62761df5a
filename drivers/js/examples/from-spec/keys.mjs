// Keys, ids and signed objects (WIRE.md sections 4 and 5).

import crypto from "node:crypto";
import { encode } from "./cbor.mjs";

/** @typedef {{ key: Buffer, sign: (message: Buffer) => Buffer }} Signer */

// What precedes the 32 bytes of an Ed25519 key in DER (RFC 8410).
const SECRET_HEAD = Buffer.from("302e020100300506032b657004220420", "hex");
const PUBLIC_HEAD = Buffer.from("302a300506032b6570032100", "hex");

/** @param {(string | Buffer)[]} parts */
export const join = (...parts) => Buffer.concat(parts.map((part) => Buffer.from(part)));

/** @param {string | Buffer} bytes */
export const sha256 = (bytes) => crypto.createHash("sha256").update(bytes).digest();

/** @param {Buffer} bytes */
export const sha384 = (bytes) => crypto.createHash("sha384").update(bytes).digest();

/** @param {Buffer} key */
export const nodeId = (key) => sha256(join("TIDINGS-NODE-ID-V1\0\x07ed25519", key));

/** @param {crypto.KeyObject} key */
export function rawKey(key) {
  if (key.asymmetricKeyType !== "ed25519") throw new Error("bad_key_form");
  return key.export({ type: "spki", format: "der" }).subarray(-32);
}

/** @param {Buffer} seed @returns {Signer} */
export function signerOf(seed) {
  const der = join(SECRET_HEAD, seed);
  const secret = crypto.createPrivateKey({ key: der, type: "pkcs8", format: "der" });
  return {
    key: rawKey(crypto.createPublicKey(secret)),
    sign: (message) => crypto.sign(null, message, secret),
  };
}

/**
 * Section 4 also refuses keys of small order. A pinned key is never one of those.
 * @param {Buffer} key @param {Buffer} message @param {Buffer} signature
 */
export function verify(key, message, signature) {
  const der = join(PUBLIC_HEAD, key);
  return crypto.verify(null, message, { key: der, type: "spki", format: "der" }, signature);
}

/** @param {Buffer} key @param {Buffer} tbs */
export const signedBytes = (key, tbs) => join("TIDINGS-PUBLICATION-V1\0", sha384(key), tbs);

/**
 * A publication of now (section 6).
 * @param {Signer} signer
 * @param {{ topic: string, epoch: number, seq: number, payload: string }} fact
 */
export function publication({ key, sign }, fact) {
  const realm = sha256(fact.topic.replace(/\/.*/s, ""));
  const fields = { alg: "Ed25519", realm, publisher: nodeId(key), published_at: Date.now() };
  const tbs = encode({ ...fields, ...fact });
  return { key, tbs, signature: sign(signedBytes(key, tbs)) };
}
