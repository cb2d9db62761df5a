// Serves the dashboard in `site`, beside a private realm and two publishers of sample readings.
// Usage: node serve.js [PORT]. It runs $TIDINGS, or else the tidings command on the PATH.

import { once } from "node:events";
import { readdirSync, readFileSync } from "node:fs";
import { createServer } from "node:http";
import { extname } from "node:path";
import { text } from "node:stream/consumers";

import { invite } from "tidings";

import { Realm } from "./realm.js";
import { publishReadings } from "./sensors.js";

const TYPES = new Map([
  [".css", "text/css"],
  [".html", "text/html; charset=utf-8"],
  [".js", "text/javascript"],
  [".wasm", "application/wasm"],
]);

/**
 * The files of a folder, by their paths on the site.
 * @param {string} prefix
 * @param {URL} folder
 * @returns {[string, URL][]}
 */
function files(prefix, folder) {
  const names = readdirSync(folder, { recursive: true, encoding: "utf8" });
  const served = names.filter((name) => TYPES.has(extname(name)));
  return served.map((name) => [prefix + name.replaceAll("\\", "/"), new URL(name, folder)]);
}

const site = new Map([
  ["/", new URL("site/index.html", import.meta.url)],
  ...files("/", new URL("site/", import.meta.url)),
  ...files("/tidings/", new URL(".", import.meta.resolve("tidings"))),
]);

const server = createServer().listen(Number(process.argv[2] ?? 8400), "127.0.0.1");
await once(server, "listening");
const { port } = /** @type {import("node:net").AddressInfo} */ (server.address());
const origins = [`http://127.0.0.1:${port}`, `http://localhost:${port}`];

const realm = await Realm.start(origins);
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit());
await publishReadings((name) => realm.invite(name));
// It has a secret key, and stays in this process.
const inviter = await realm.invite("site", "--inviter", "demo/acme/**");

/**
 * Signs a pass for the page with this id. A real site must check the login each time.
 * @param {import("node:http").IncomingMessage} request
 * @returns {Promise<string | undefined>}
 */
async function admit(request) {
  const { origin = "", "content-length": length } = request.headers;
  if (!origins.includes(origin) || length !== "64") return;
  const id = await text(request);
  const read = ["demo/acme/**", "demo/_presence"];
  return /^[0-9a-f]{64}$/.test(id) ? invite(inviter, id, { read }) : undefined;
}

server.on("request", (request, response) => {
  const file = site.get(request.url ?? "");
  if (file) {
    response.setHeader("Content-Type", TYPES.get(extname(file.pathname)) ?? "");
    response.end(readFileSync(file));
  } else if (request.method === "POST" && request.url === "/invitation") {
    admit(request).then(
      (invitation) => response.writeHead(invitation ? 200 : 403).end(invitation),
      (error) => response.writeHead(500).end(String(error)),
    );
  } else {
    response.writeHead(404).end();
  }
});
console.log(`open ${origins[0]}/ in a browser. Ctrl-C stops everything.`);
