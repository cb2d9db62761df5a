// The tarball in $TARBALL, as a user installs it.

import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";
import { gzipSync } from "node:zlib";

import { launch, profile, serveFiles } from "../support/browser.js";
import { blocks } from "../support/manual.js";
import { defer, PACKAGE, run, scratch } from "../support/processes.js";
import { realm } from "../support/stations.js";

const MAX_GZIPPED = 569_000;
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
  await run("npm", ["install", "--no-audit", process.env.TARBALL], { cwd, timeout: 300_000 });

  const plain = await serveFiles(t, cwd);
  const team = await realm(t, { flags: ["--websocket-origin", plain] });
  const browser = await launch();
  defer(t, () => browser.close());
  const [{ code: html }] = blocks("html");

  await t.test("within its size", (t) => {
    const dist = join(cwd, "node_modules/tidings/dist");
    const gzipped = (name) => gzipSync(readFileSync(join(dist, name)), { level: 9 }).length;
    const scripts = readdirSync(dist).filter((name) => /\.js$/.test(name) && name !== "index.js");
    // What a page loads without a bundler, and with one.
    for (const names of [["index.js", "tidings.wasm"], scripts]) {
      const sizes = names.map(gzipped);
      t.diagnostic(`gzipped: ${names.map((name, at) => `${name} ${sizes[at]} B`).join(", ")}`);
      assert.ok(sizes.reduce((sum, size) => sum + size) <= MAX_GZIPPED);
    }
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

  await t.test("from a plain script", async (t) => {
    write("index.html", html);
    const page = await (await profile(t, browser)).newPage();
    await page.route("**/invitation", async (route) => {
      await route.fulfill({
        body: await team.invite("--id", route.request().postData(), "--for", "8h"),
      });
    });
    await page.goto(plain);
    await page.getByText("hello", { exact: true }).waitFor();
  });
});
