import assert from "node:assert/strict";
import { readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { it } from "node:test";

import { launch, profile } from "../support/browser.js";
import {
  defer,
  eventually,
  freePort,
  PACKAGE,
  run,
  scratch,
  start,
  TIDINGS,
} from "../support/processes.js";
import { opened } from "../support/stations.js";

import { invite } from "tidings";

const MARKUP = "<img src=x onerror=alert(1)>";

/** The command, with ports that stay free across a restart in place of the example's port 0. */
async function withFreePorts(t) {
  const file = join(scratch(t), "tidings");
  const script = `#!/bin/sh
    for word; do
      case $word in
        tcp://127.0.0.1:0) word=tcp://127.0.0.1:${await freePort()} ;;
        127.0.0.1:0) word=127.0.0.1:${await freePort()} ;;
      esac
      shift
      set -- "$@" "$word"
    done
    exec "${TIDINGS}" "$@"`;
  writeFileSync(file, script, { mode: 0o700 });
  return file;
}

it("the dashboard shows its past, names, presence, text as text, an outage and a gap", async (t) => {
  const env = { ...process.env, TIDINGS: await withFreePorts(t) };
  const options = { cwd: PACKAGE, env, killSignal: "SIGTERM" };
  const server = start(t, process.execPath, ["examples/dashboard/serve.js", "0"], options);
  const browser = await launch();
  defer(t, () => browser.close());
  const [, folder, pid] = await server.expect(/runs in (\S+)\. .* kill -9 (\d+)/);
  const [, url] = await server.expect(/open (\S+)/);
  const member = await opened(t, await run(TIDINGS, ["invite", folder, "alice", "--json"]));
  await member.send("demo/acme/alice/<b>note", "older");
  await member.send("demo/acme/alice/<b>note", MARKUP);
  await assert.rejects(member.send("demo/acme/pump/flow", 0), { reason: "not_permitted" });

  const page = await (await profile(t, browser)).newPage();
  await page.goto(url.replace("127.0.0.1", "localhost"));
  const note = page.locator("article", { hasText: "<b>note" });
  await note.getByText(MARKUP, { exact: true }).waitFor();
  assert.equal(await page.locator("img, article b").count(), 0);
  await page.locator('.line[d*="L"]').nth(5).waitFor({ state: "attached" });
  assert.equal(await page.locator("#publishers tr").count(), 3);
  const row = page.locator(`tr[title="${member.id}"] td`);
  assert.equal(await row.nth(0).textContent(), `\u2068alice\u2069 (${member.id.slice(0, 8)})`);
  assert.equal(await row.nth(1).textContent(), "2");
  await row.getByText("online").waitFor();
  await member.close();
  await row.getByText(/^offline \(closed, \d+ s ago\)$/).waitFor();
  await note.getByText("offline").waitFor();
  await run(TIDINGS, ["invite", folder, "alice", "--revoke"]);
  await row.getByText("not a member").waitFor();
  await eventually(async () => (await page.locator(".absent").count()) === 2);
  assert.deepEqual(await page.locator(".badge").allTextContents(), ["No loss reported", "Link up"]);
  assert.equal((await fetch(`${url}invitation`, { method: "POST", body: member.id })).status, 403);

  // A page whose pass lacks the filter still shows the values, even those of a former member.
  const site = await run(TIDINGS, [
    "invite",
    folder,
    "other",
    "--inviter",
    "demo/acme/**",
    "--json",
  ]);
  const limited = await page.context().newPage();
  await limited.route("**/invitation", async (route) => {
    const body = await invite(site, route.request().postData(), { read: ["demo/acme/**"] });
    await route.fulfill({ body });
  });
  await limited.goto(url);
  await limited.getByText("Presence is not shown: not_permitted").waitFor();
  await limited.locator("tr", { hasText: "alice" }).getByText("unknown").waitFor();
  await limited.close();

  // The station has facts to count only if the publishers are back before the page is.
  process.kill(Number(pid), "SIGKILL");
  const resumed = await page.locator("li", { hasText: "resumed" }).locator("span").textContent();
  assert.match(resumed, /^([1-9]\d* recovered|a station carries the subscription again)$/);
  assert.equal(await page.locator("#losses").textContent(), "No loss reported");

  // A station that has lost its log cannot say what the page has missed.
  const [, next] = await server.expect(new RegExp(`kill -9 (?!${pid}\\b)(\\d+)`));
  process.kill(Number(next), "SIGKILL");
  const logs = readdirSync(join(folder, "data")).filter((name) => name.includes(".sqlite"));
  for (const name of logs) rmSync(join(folder, "data", name), { recursive: true });
  await page.locator('#link:not([data-state="up"])').waitFor();
  await page.locator("li.loss", { hasText: "gap" }).first().waitFor();
  await page.locator('.gaps[d*="Z"]').first().waitFor({ state: "attached" });
  assert.match(await page.locator("#losses").textContent(), /possible loss/);
  await page.locator('#link[data-state="up"]').waitFor();
});
