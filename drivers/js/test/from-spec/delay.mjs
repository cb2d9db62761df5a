// Runs a program under `tidings conformance` as if it needed 50 ms for each line and each frame.
// Usage: delay.mjs PORT PROGRAM ARG...
// In the arguments, PORT is replaced by the port of a proxy. The links must not use TLS.

import { spawn } from "node:child_process";
import { once } from "node:events";
import net from "node:net";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

const DELAY_MS = 50;
/** Longer than a program waits before its second attempt to dial. */
const REFUSING_MS = 4000;
const HOST = "127.0.0.1";

const [port, program, ...words] = process.argv.slice(2);

async function forwardLines(from, to) {
  for await (const line of createInterface(from)) {
    await sleep(DELAY_MS);
    to.write(`${line}\n`);
  }
}

/** Waits before each frame, but not for its end, because some cases never send that. */
async function forwardFrames(from, to) {
  let [length, left] = [[], 0];
  for await (let chunk of from.iterator({ destroyOnReturn: false })) {
    while (chunk.length > 0) {
      if (left === 0 && length.length === 0) await sleep(DELAY_MS);
      const piece = chunk.subarray(0, left || 4 - length.length);
      if (left > 0) left -= piece.length;
      else if (length.push(...piece) === 4)
        [length, left] = [[], Buffer.from(length).readUInt32BE()];
      to.write(piece);
      chunk = chunk.subarray(piece.length);
    }
  }
}

const links = new Set();
const options = { allowHalfOpen: true, noDelay: true };
const proxy = net.createServer(options, (near) => {
  const far = net.connect({ port: Number(port), host: HOST, ...options });
  near.on("error", () => {});
  far.on("error", (error) => {
    // The program must meet a refusal too.
    if (error.code !== "ECONNREFUSED" || !proxy.listening) return;
    proxy.close();
    setTimeout(() => proxy.listen(ownPort, HOST), REFUSING_MS);
  });
  const forward = (from, to) => Promise.allSettled([forwardFrames(from, to)]).then(() => to.end());
  forward(far, near);
  links.add(forward(near, far));
});
await once(proxy.listen(0, HOST), "listening");
const ownPort = proxy.address().port;

const ownWords = words.map((word) => word.replace(new RegExp(`\\b${port}$`), ownPort));
const child = spawn(program, ownWords, { stdio: ["pipe", "pipe", "inherit"] });
child.stdin.on("error", () => {});
forwardLines(process.stdin, child.stdin);
const [[code]] = await Promise.all([
  once(child, "exit"),
  forwardLines(child.stdout, process.stdout),
]);
await Promise.all(links);
process.exit(code ?? 1);
