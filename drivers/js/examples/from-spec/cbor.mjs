// The CBOR of frames and signed objects (WIRE.md section 2): unsigned integers, byte strings, text,
// and maps with text keys. A payload of any other kind needs a full CBOR library.

/** @typedef {number | string | Buffer | { [key: string]: Value }} Value */
/** @typedef {Record<string, any>} Fields */

const [UINT, BYTES, TEXT, MAP] = [0, 2, 3, 5];

/** @param {Value} value @returns {Buffer} */
export function encode(value) {
  if (typeof value === "number") return head(UINT, value);
  if (Buffer.isBuffer(value)) return Buffer.concat([head(BYTES, value.length), value]);
  if (typeof value === "string") {
    return Buffer.concat([head(TEXT, Buffer.byteLength(value)), Buffer.from(value)]);
  }
  const pairs = Object.entries(value).map((pair) => Buffer.concat(pair.map(encode)));
  return Buffer.concat([head(MAP, pairs.length), ...pairs.sort(Buffer.compare)]);
}

/** @param {number} major @param {number} number */
function head(major, number) {
  if (number < 24) return Buffer.of((major << 5) | number);
  const power = [2 ** 8, 2 ** 16, 2 ** 32, Infinity].findIndex((limit) => number < limit);
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64BE(BigInt(number));
  return Buffer.concat([Buffer.of((major << 5) | (24 + power)), bytes.subarray(-(2 ** power))]);
}

/**
 * Decodes a map. A value has one encoding, so encoding it again checks all the rules.
 * @param {Buffer} bytes @returns {Fields}
 */
export function decode(bytes) {
  let at = 0;
  /** @param {number} length */
  const take = (length) => {
    if (length > bytes.length - at) throw new Error("truncated");
    return bytes.subarray(at, (at += length));
  };
  /** @returns {Value} */
  const item = () => {
    const first = take(1).readUInt8();
    const short = first & 31;
    const number = short < 24 ? short : take(2 ** (short - 24)).reduce((a, b) => a * 256 + b, 0);
    if (first >> 5 === UINT) return number;
    if (first >> 5 === BYTES) return take(number);
    if (first >> 5 === TEXT) return take(number).toString();
    if (first >> 5 !== MAP) throw new Error("this decoder lacks a type of CBOR");
    const pairs = [];
    while (pairs.length < number) pairs.push([item(), item()]);
    return Object.fromEntries(pairs);
  };
  const value = item();
  if (typeof value !== "object" || Buffer.isBuffer(value)) throw new Error("not_a_map");
  if (!encode(value).equals(bytes)) throw new Error("the CBOR is not deterministic");
  return value;
}
