// The JavaScript client of the comparison with NATS. benches/features/processes.py describes its
// argument and its output.

import { once } from "node:events";
import { readFileSync } from "node:fs";

import { nats, tidings } from "./clients.js";

const job = JSON.parse(process.argv[2] ?? "");
if (job.address.endsWith(".json")) job.address = readFileSync(job.address, "utf8");

/** @type {import("./clients.js").Report} */
function report(line) {
  console.log(line);
  return once(process.stdin, "data");
}

await (job.system === "nats" ? nats : tidings)(job, report);
await report("done");
process.exit();
