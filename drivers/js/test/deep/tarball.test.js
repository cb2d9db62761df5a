// The tarball in $TARBALL, as a user installs it.

import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { gzipSync } from "node:zlib";

import { launch, profile, serveFiles } from "../support/browser.js";
import { blocks } from "../support/manual.js";
import { defer, freePort, PACKAGE, run, scratch, start } from "../support/processes.js";
import { realm } from "../support/stations.js";

const MAX_GZIPPED = 650_000;
const VITE = "vite@8.3.4";
const TYPED = `
  import { open, TidingsError, type Fact } from "tidings";
  await using node = await open(async (id) => id);
  for await (const item of await node.read("a/b", { sources: "org:acme", untilNow: true })) {
    if (item.notice === undefined) console.log(item satisfies Fact);
    else console.log(item.isLoss, item instanceof TidingsError);
  }
  // @ts-expect-error A reader needs sources.
  await node.read("a/b", {});
`;

it("the packed tarball works outside the checkout", async (t) => {
  const cwd = scratch(t);
  const write = (name, text) => writeFileSync(join(cwd, name), text);
  write("package.json", '{ "type": "module" }');
  await run("npm", ["install", "--no-audit", process.env.TARBALL, VITE], { cwd, timeout: 300_000 });
  const vite = join(cwd, "node_modules/vite/bin/vite.js");

  const vitePort = await freePort();
  const [plain, built] = [await serveFiles(t, cwd), await serveFiles(t, join(cwd, "dist"))];
  const served = `http://127.0.0.1:${vitePort}`;
  const team = await realm(t, {
    flags: [plain, built, served].flatMap((one) => ["--websocket-origin", one]),
  });
  const browser = await launch();
  defer(t, () => browser.close());
  const [{ code: html }] = blocks("html");
  const showsNews = async (t, origin) => {
    const page = await (await profile(t, browser)).newPage();
    await page.route("**/invitation", async (route) => {
      await route.fulfill({
        body: await team.invite("--id", route.request().postData(), "--for", "8h"),
      });
    });
    await page.goto(origin);
    await page.getByText("hello", { exact: true }).waitFor();
  };

  await t.test("within its size", (t) => {
    const dist = join(cwd, "node_modules/tidings/dist");
    const gzipped = (pattern) =>
      readdirSync(dist, { recursive: true })
        .filter((name) => pattern.test(name))
        .reduce(
          (sum, name) => sum + gzipSync(readFileSync(join(dist, name)), { level: 9 }).length,
          0,
        );
    const [wasm, scripts] = [gzipped(/\.wasm$/), gzipped(/\.js$/)];
    t.diagnostic(`gzipped: ${wasm} B of WebAssembly and ${scripts} B of scripts`);
    assert.ok(wasm > 0 && wasm + scripts <= MAX_GZIPPED);
  });

  await t.test("under Node", async () => {
    const [{ code, output }] = blocks("js");
    write("alice.json", await team.invite("alice"));
    write("first.js", code);
    assert.equal(await run(process.execPath, ["first.js"], { cwd }), output);
  });

  await t.test("with TypeScript", async () => {
    write("typed.ts", TYPED);
    const flags = "--strict --noEmit --target es2022 --module nodenext typed.ts".split(" ");
    assert.equal(await run(join(PACKAGE, "node_modules/.bin/tsc"), flags, { cwd }), "");
  });

  await t.test("from a plain script", (t) => {
    write("index.html", html);
    return showsNews(t, plain);
  });

  await t.test("under Vite's server and in its build", async (t) => {
    write("index.html", html.replace(/<script type="importmap">.*?<\/script>/s, ""));
    const flags = ["--host", "127.0.0.1", "--port", vitePort, "--strictPort"];
    await start(t, process.execPath, [vite, ...flags], { cwd }).expect(/ready in/);
    await showsNews(t, served);
    await run(process.execPath, [vite, "build"], { cwd });
    await showsNews(t, built);
  });
});
