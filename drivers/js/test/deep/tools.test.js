// The tarball in $TARBALL, under the tools of its users. None of them gets a setting for it.

import assert from "node:assert/strict";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { delimiter, dirname, join } from "node:path";
import { after, before, describe, it } from "node:test";

import { launch, profile, serveFiles } from "../support/browser.js";
import { blocks, RECIPE } from "../support/manual.js";
import { freePort, PACKAGE, run, scratch, start, TIDINGS } from "../support/processes.js";
import { realm, station } from "../support/stations.js";

const SLOW = 600_000;
const BIN = join(PACKAGE, "node_modules/.bin");

/** The source of `echo`, which sends bytes and a date through a station and returns "hello". */
const echo = (address) => `
  async function echo() {
    const node = await open("${address}");
    const reader = await node.read("live/a", { sources: [node.id] });
    await node.send("live/a", { bytes: new TextEncoder().encode("hello"), at: new Date() });
    const { payload } = await reader.nextFact();
    await node.close();
    return new TextDecoder().decode(payload.bytes);
  }`;
const IMPORT = 'import { open } from "tidings";';
const SHOW = "echo().then((text) => (document.body.textContent = text));";

/** A project that has installed the tarball and these packages. */
async function project(t, ...packages) {
  const cwd = scratch(t);
  const write = (name, text) => {
    mkdirSync(dirname(join(cwd, name)), { recursive: true });
    writeFileSync(join(cwd, name), text);
  };
  write("package.json", "{}");
  const options = { cwd, timeout: SLOW, env: { ...process.env, NEXT_TELEMETRY_DISABLED: "1" } };
  await run("npm", ["install", "--no-audit", process.env.TARBALL, ...packages], options);
  return { cwd, write, options, bin: (name) => join(cwd, "node_modules/.bin", name) };
}

describe("the package connects", () => {
  let browser;
  before(async () => (browser = await launch()));
  after(() => browser?.close());

  const stationFor = (t, ...origins) =>
    station(t, { flags: origins.flatMap((origin) => ["--websocket-origin", origin]) });

  async function showsHello(t, origin) {
    const page = await (await profile(t, browser)).newPage();
    await page.goto(origin);
    await page.getByText("hello", { exact: true }).waitFor();
  }

  for (const vite of ["vite@6", "vite@7", "vite@8"]) {
    it(`under the server of ${vite}, and in its build`, async (t) => {
      const { cwd, write, options, bin } = await project(t, vite);
      const [port, built] = [await freePort(), await serveFiles(t, join(cwd, "dist"))];
      const served = `http://127.0.0.1:${port}`;
      const { websocket } = await stationFor(t, served, built);
      write("index.html", '<script type="module" src="/main.js"></script>');
      write("main.js", IMPORT + echo(websocket) + SHOW);
      const flags = ["--host", "127.0.0.1", "--port", port, "--strictPort"];
      await start(t, bin("vite"), flags, { cwd }).expect(/ready in/);
      await showsHello(t, served);
      await run(bin("vite"), ["build"], options);
      await showsHello(t, built);
    });
  }

  it("in a route and a page of Next.js 15", async (t) => {
    const { write, options, bin } = await project(t, "next@15", "react@19", "react-dom@19");
    const port = await freePort();
    const origin = `http://127.0.0.1:${port}`;
    const { address, websocket } = await stationFor(t, origin);
    const route = `export const dynamic = "force-dynamic";
      export const GET = async () => new Response(await echo());`;
    write("app/echo/route.js", IMPORT + echo(address) + route);
    write("app/layout.js", "export default (p) => <html><body>{p.children}</body></html>;");
    const page = `export default function Page() {
      const [text, setText] = useState("");
      useEffect(() => void echo().then(setText), []);
      return <p>{text}</p>;
    }`;
    const head = '"use client"; import { useEffect, useState } from "react";';
    write("app/page.js", head + IMPORT + echo(websocket) + page);
    await run(bin("next"), ["build"], options);
    const flags = ["start", "--hostname", "127.0.0.1", "--port", port];
    await start(t, bin("next"), flags, options).expect(/Ready in/);
    assert.equal(await (await fetch(`${origin}/echo`)).text(), "hello");
    await showsHello(t, origin);
  });

  it("in the React page of the recipe for dashboards, until its site is revoked", async (t) => {
    const { cwd, write, options } = await project(t, "react", "react-dom", "esbuild");
    const port = await freePort();
    const origin = `http://localhost:${port}`;
    const rules = [...RECIPE.matchAll(/(--may-\w+) '(.*?)'/g)].flatMap((found) => found.slice(1));
    const team = await realm(t, { flags: ["--websocket-origin", origin, ...rules] });
    symlinkSync(join(team.folder, "team"), join(cwd, "team"));
    options.env.PATH = dirname(TIDINGS) + delimiter + options.env.PATH;
    const shell = (lines) => run("sh", ["-ec", lines], options);
    const [invites, last] = blocks("sh", RECIPE).map(({ code }) => code.trim().split("\n"));
    await shell(invites.join("\n"));
    write("server.mjs", blocks("js", RECIPE)[0].code.replaceAll("5173", port));
    write("page.jsx", blocks("jsx", RECIPE)[0].code);
    await shell(last[0]);
    await start(t, "sh", ["-c", `exec ${last[1]}`], options).expect(/open http/);

    const page = await (await profile(t, browser)).newPage();
    await page.goto(origin);
    await page.getByText("demo/acme/sensors/pump/pressure: 3.6 bar from pump").waitFor();
    await shell(invites.at(-1).replace("3.6", "3.7"));
    await page.getByText("3.7 bar").waitFor();
    await shell(invites.at(-1).replace("'3.6 bar'", `'{"ns": 1798444800000000001}' --json`));
    await page.getByText('{"ns":"1798444800000000001"}').waitFor();
    assert.equal(await page.locator("p").count(), 1);
    await shell(invites.at(-1).replace("-m '3.6 bar'", "--clear"));
    await page.locator("p").waitFor({ state: "detached" });
    await page.getByText("live").waitFor();
    await team.revoke("site");
    await page.getByText(/not_allowed/).waitFor();
  });

  it("from esbuild's iife and esm in a page, and its cjs under Node", async (t) => {
    const { cwd, write, options } = await project(t);
    const origin = await serveFiles(t, cwd);
    const { address, websocket } = await stationFor(t, origin);
    const bundle = (...flags) =>
      run(join(BIN, "esbuild"), ["main.js", "--bundle", "--outfile=out.js", ...flags], options);
    write("main.js", IMPORT + echo(websocket) + SHOW);
    for (const [format, type] of [
      ["iife", "text/javascript"],
      ["esm", "module"],
    ]) {
      await bundle(`--format=${format}`);
      write("index.html", `<body><script type="${type}" src="/out.js"></script>`);
      await showsHello(t, origin);
    }
    write("main.js", `${IMPORT}${echo(address)} echo().then(console.log);`);
    await bundle("--format=cjs", "--platform=node");
    assert.equal(await run(process.execPath, ["out.js"], options), "hello\n");
  });

  it("under Jest 29", async (t) => {
    const { write, options, bin } = await project(t, "jest@29");
    const test = 'test("echo", async () => expect(await echo()).toBe("hello"), 60_000);';
    const { address } = await station(t);
    write("echo.test.js", `const { open } = require("tidings");${echo(address)}${test}`);
    assert.equal(JSON.parse(await run(bin("jest"), ["--json"], options)).numPassedTests, 1);
  });

  it("from TypeScript's node16 without the types of the DOM", async (t) => {
    const { write, options } = await project(t, "@types/node@20");
    const source = `${IMPORT}
      void (async () => {
        const node = await open("${(await station(t)).address}");
        const reader = await node.read<{ text: string }>("live/a", { sources: "open" });
        await node.send("live/a", { text: "hello" });
        const fact = await reader.nextFact();
        console.log(fact?.payload.text);
        // @ts-expect-error The type has no such field.
        fact?.payload.other;
        await node.close();
      })();`;
    for (const name of ["main.cts", "main.mts"]) write(name, source);
    const flags = "--strict --lib es2022 --target es2022 --module node16 main.cts main.mts";
    assert.equal(await run(join(BIN, "tsc"), flags.split(" "), options), "");
    for (const name of ["main.cjs", "main.mjs"]) {
      assert.equal(await run(process.execPath, [name], options), "hello\n");
    }
  });

  it("from within Vue's refs", async (t) => {
    const { write, options } = await project(t, "vue@3");
    const source = `${IMPORT}
      import { ref } from "vue";
      const hold = async (promise) => ref({ held: await promise }).value.held;
      const node = ref(await open("${(await station(t)).address}")).value;
      const reader = await hold(node.read("live/a", { sources: "open" }));
      await node.send("live/a", ref({ text: "hello", map: new Map([[1, [2]]]) }).value);
      const service = await hold(node.serve("live", "echo"));
      const reply = node.call("live", node.id, "echo");
      (await hold(service.next())).reply(Uint8Array.of(7));
      console.log((await hold(reader.nextFact())).payload.text, ...(await reply));
      await node.close();`;
    write("main.mjs", source);
    assert.equal(await run(process.execPath, ["main.mjs"], options), "hello 7\n");
  });
});
