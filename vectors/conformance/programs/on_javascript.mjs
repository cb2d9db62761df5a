// The npm package as a program for `tidings conformance`.
// Usage: on_javascript.mjs subscriber|history|publisher ADDRESS

import { createInterface } from "node:readline";
import { open } from "../../../drivers/js/dist/index.js";

const [profile, address] = process.argv.slice(2);
const node = await open(address);
if (profile === "publisher") {
  for await (const text of createInterface(process.stdin)) await node.send("conformance/out", text);
} else {
  const since = profile === "history" ? "start" : undefined;
  for await (const item of await node.read("conformance/facts", { sources: "open", since })) {
    const { notice, first, last, seq, late } = item;
    const payload = typeof item.payload === "string" ? item.payload : undefined;
    console.log(JSON.stringify({ notice, first, last, seq, late, payload }));
  }
}
