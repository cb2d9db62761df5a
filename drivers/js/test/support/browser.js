// Chromium, and a site that serves the package to it.
// @ts-nocheck: the benchmark imports this file, but tests have no types.

import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { createServer } from "node:http";
import { delimiter, extname, join } from "node:path";

import { chromium } from "playwright-core";
import WebSocket from "ws";

import { defer, freePort, PACKAGE, PATIENCE } from "./processes.js";
import { site } from "./stations.js";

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
  const [context, errors] = [await browser.newContext(options), []];
  context.setDefaultTimeout(PATIENCE);
  context.on("weberror", (error) => errors.push(error.error()));
  defer(t, () => context.close().then(() => assert.deepEqual(errors, [])));
  return context;
}

/**
 * A page in a browser of its own. `whileFrozen(body)` returns the page's new handle, because
 * Playwright must detach meanwhile: it keeps its pages visible, and those never freeze.
 */
export async function freezablePage(t) {
  const port = await freePort();
  const browser = await launch([`--remote-debugging-port=${port}`]);
  defer(t, () => browser.close());
  const attach = () => chromium.connectOverCDP(`http://127.0.0.1:${port}`);
  const attached = await attach();
  const page = await attached.contexts()[0].newPage();
  async function whileFrozen(body) {
    const url = page.url();
    await attached.close();
    const targets = await (await fetch(`http://127.0.0.1:${port}/json/list`)).json();
    const socket = new WebSocket(targets.find((one) => one.url === url).webSocketDebuggerUrl);
    await once(socket, "open");
    const enter = (state) => {
      socket.send(
        JSON.stringify({ id: 1, method: "Page.setWebLifecycleState", params: { state } }),
      );
      return once(socket, "message");
    };
    await enter("frozen");
    await body();
    await enter("active");
    socket.close();
    const [context] = (await attach()).contexts();
    return context.pages().find((one) => one.url() === url);
  }
  return { page, whileFrozen };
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
export async function admit(context, team, life, ...flags) {
  const invited = site(team, life, ...flags);
  await context.exposeFunction("invite", invited.invite);
  return invited;
}
