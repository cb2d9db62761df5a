import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { describe, it } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import WebSocket from "ws";

import { admit, launch, profile, visit } from "../support/browser.js";
import { blocks } from "../support/manual.js";
import { defer, eventually, freePort, PACKAGE, run, scratch, start } from "../support/processes.js";
import { opened, realm, station } from "../support/stations.js";

/* global tidings, invite, node, states */

/** Runs the manual's configuration, which also serves the package. Returns the certificate. */
async function nginx(t, port, upstream) {
  const folder = scratch(t);
  const request = "req -x509 -newkey rsa:2048 -nodes -subj /CN=test -out example.com.pem";
  const flags = "-keyout example.com.key -addext subjectAltName=IP:127.0.0.1";
  await run("openssl", `${request} ${flags}`.split(" "), { cwd: folder });
  const server = blocks("nginx")[0]
    .code.replace("443 ssl;", `127.0.0.1:${port} ssl; root ${join(PACKAGE, "dist")};`)
    .replace("location", 'location = / { default_type text/html; return 200 ""; } location')
    .replace("7402", upstream)
    .replaceAll("/etc/ssl", folder);
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
  const config = `daemon off; master_process off; pid pid; events {}
    http {
      access_log off; types { text/javascript js; application/wasm wasm; }
      ${temporary.map((name) => `${name}_temp_path .;`).join(" ")}
      ${server}
    }`;
  writeFileSync(join(folder, "nginx.conf"), config);
  start(t, "nginx", ["-p", folder, "-c", "nginx.conf", "-e", "stderr"]);
  await eventually(() => {
    const socket = connect(port, "127.0.0.1");
    return once(socket, "connect").then(
      () => socket.destroy(),
      () => false,
    );
  });
  return readFileSync(join(folder, "example.com.pem"));
}

/** Does to a page's timers what a browser does to those of a hidden tab. */
function throttleTimers() {
  const { setTimeout } = globalThis;
  globalThis.setTimeout = (call, wait = 0) =>
    setTimeout(call, wait + 60_000 - ((Date.now() + wait) % 60_000));
}

describe("behind nginx", { concurrency: 2 }, () => {
  it("the idle link of an HTTPS page stays up for five minutes, also with a timer a minute", async (t) => {
    const port = await freePort();
    const origin = `https://127.0.0.1:${port}`;
    const team = await realm(t, {
      flags: ["--websocket-origin", origin, "--trusted-proxy", "127.0.0.1"],
    });
    await nginx(t, port, team.webSocketPort);
    const browser = await launch();
    defer(t, () => browser.close());
    const context = await profile(t, browser, { ignoreHTTPSErrors: true });
    await admit(context, team, "8h", "--host", `wss://127.0.0.1:${port}/tidings`);
    const staysUp = async (isHidden) => {
      const [page, sockets] = [await visit(await context.newPage(), origin), []];
      page.on("websocket", (socket) => sockets.push(socket.url()));
      if (isHidden) await page.evaluate(throttleTimers);
      await page.evaluate(async () => {
        const states = (globalThis.states = []);
        const onLinks = ([link]) => states.push(link.state);
        globalThis.node = await tidings.open(invite, { onLinks });
      });
      await sleep(305_000);
      const payload = await page.evaluate(async () => {
        const reader = await node.read("demo/acme/a", { sources: [node.id] });
        await node.send("demo/acme/a", "awake");
        return (await reader.nextFact()).payload;
      });
      assert.equal(payload, "awake");
      assert.deepEqual(await page.evaluate(() => states), ["connecting", "up"]);
      assert.deepEqual(sockets, [`wss://127.0.0.1:${port}/tidings`]);
    };
    await Promise.all([staysUp(false), staysUp(true)]);
  });

  it("limits apply to the client's address, whatever it claims", async (t) => {
    const [folder, port] = [scratch(t), await freePort()];
    const limits = "links_per_address = 2\nhandshakes_per_address = 2\nbound_loopback = true";
    writeFileSync(join(folder, "station.toml"), `[station.connection_limits]\n${limits}\n`);
    const flags = ["--config", "station.toml", "--trusted-proxy", "127.0.0.1", "--admit", "open"];
    const server = await station(t, { folder, flags });
    const ca = await nginx(t, port, server.webSocketPort);
    const statuses = [];
    const from = (localAddress, headers = {}) => {
      class Bound extends WebSocket {
        constructor(url, protocol) {
          super(url, protocol, { ca, localAddress, headers });
          this.on("error", ({ message }) => statuses.push(message));
        }
      }
      const address = `wss://${server.id}@127.0.0.1:${port}/tidings`;
      return opened(t, address, { WebSocket: Bound, resendFor: 5000 });
    };
    const [first] = [await from("127.0.0.2"), await from("127.0.0.2")];
    await assert.rejects(from("127.0.0.2", { "X-Forwarded-For": "127.0.0.9" }), {
      code: "unreachable",
    });
    assert.match(statuses[0], /429/);
    await from("127.0.0.3");
    await first.close();
    await from("127.0.0.2");
  });
});
