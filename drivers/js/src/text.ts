/** Decodes a file's bytes. A byte order mark selects UTF-16, and is no part of the text. */
export function decodeText(bytes: Uint8Array): string {
  // `TextDecoder` removes a mark, but does not follow it. No UTF-8 begins with either byte.
  const encoding = bytes[0] === 0xff ? "utf-16le" : bytes[0] === 0xfe ? "utf-16be" : "utf-8";
  return new TextDecoder(encoding).decode(bytes);
}
