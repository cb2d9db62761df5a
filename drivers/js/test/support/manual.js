// The code blocks of the manual.

import { readFileSync } from "node:fs";
import { join } from "node:path";

import { PACKAGE } from "./processes.js";

const read = (page) => readFileSync(join(PACKAGE, "../..", page), "utf8");

export const MANUAL = read("docs/javascript.md");
export const RECIPE = read("docs/dashboards.md");

/** Each block in this language, with its heading and the text block that follows it. */
export function blocks(language, page = MANUAL) {
  const pattern = new RegExp(
    `^~${language}\n(.*?)^~\n(?:\n~text\n(.*?)^~)?`.replaceAll("~", "```"),
    "gms",
  );
  return [...page.matchAll(pattern)].map(({ 1: code, 2: output, index }) => {
    const heading = [...page.slice(0, index).matchAll(/^#+ (.*)/gm)].at(-1)[1];
    return { heading, code, output };
  });
}
