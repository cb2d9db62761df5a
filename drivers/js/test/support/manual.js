// The code blocks of docs/javascript.md.

import { readFileSync } from "node:fs";
import { join } from "node:path";

import { PACKAGE } from "./processes.js";

export const MANUAL = readFileSync(join(PACKAGE, "../../docs/javascript.md"), "utf8");

/** Each block in this language, with its heading and the text block that follows it. */
export function blocks(language) {
  const pattern = new RegExp(
    `^~${language}\n(.*?)^~\n(?:\n~text\n(.*?)^~)?`.replaceAll("~", "```"),
    "gms",
  );
  return [...MANUAL.matchAll(pattern)].map(({ 1: code, 2: output, index }) => {
    const heading = [...MANUAL.slice(0, index).matchAll(/^#+ (.*)/gm)].at(-1)[1];
    return { heading, code, output };
  });
}
