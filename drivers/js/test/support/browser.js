// Chromium, and a site that serves the package to it.
// @ts-nocheck: the benchmark imports this file, but tests have no types.

import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { delimiter, extname, join } from "node:path";

import { chromium } from "playwright-core";

import { defer, freePort, PACKAGE, PATIENCE } from "./processes.js";

const TYPES = { ".html": "text/html", ".js": "text/javascript", ".wasm": "application/wasm" };
const FLAGS = ["--disable-gpu", "--disable-quic", "--disable-background-networking"];

/** Starts $CHROMIUM, or else the one on the PATH. */
export function launch(flags = []) {
  const found = process.env.PATH.split(delimiter).map((folder) => join(folder, "chromium"));
  const executablePath = process.env.CHROMIUM ?? found.find((file) => existsSync(file));
  if (!executablePath) throw new Error("chromium is missing: apt-get install chromium");
  return chromium.launch({ executablePath, args: [...FLAGS, ...flags] });
}

/** A browser profile. The test fails if one of its pages has an uncaught error. */
export async function profile(t, browser, options = {}) {
  return watched(t, await browser.newContext(options));
}

/** A profile in a browser of its own. Playwright keeps all others focused, so they never freeze. */
export async function freezableProfile(t) {
  const port = await freePort();
  const browser = await launch([`--remote-debugging-port=${port}`]);
  defer(t, () => browser.close());
  const plain = await chromium.connectOverCDP(`http://127.0.0.1:${port}`, { noDefaults: true });
  return watched(t, plain.contexts()[0]);
}

function watched(t, context) {
  const errors = [];
  context.setDefaultTimeout(PATIENCE);
  context.on("weberror", (error) => errors.push(error.error()));
  defer(t, () => context.close().then(() => assert.deepEqual(errors, [])));
  return context;
}

/** Serves the files of a folder, and returns the origin. */
export async function serveFiles(t, folder = join(PACKAGE, "dist")) {
  const server = createServer(async (request, response) => {
    const { pathname } = new URL(request.url, "http://site");
    const name = pathname === "/" ? "index.html" : pathname;
    const body = await readFile(join(folder, name)).catch(() => undefined);
    const status = body || pathname === "/" ? 200 : 404;
    response.writeHead(status, { "Content-Type": TYPES[extname(name)] ?? "text/plain" }).end(body);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  defer(t, () => server.close().closeAllConnections());
  return `http://127.0.0.1:${server.address().port}`;
}

/** Loads or reloads a page, which then has the package as `tidings`. */
export async function visit(page, origin) {
  await (page.url().startsWith(origin) ? page.reload() : page.goto(origin));
  await page.evaluate(async () => void (globalThis.tidings = await import("/index.js")));
  return page;
}

/** Lets the pages of a profile call `invite(id)`, as they would ask their site. */
export function admit(context, team, ...flags) {
  return context.exposeFunction("invite", (id) => team.invite("--id", id, "--for", "8h", ...flags));
}
