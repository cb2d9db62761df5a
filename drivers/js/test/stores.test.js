import assert from "node:assert/strict";
import { existsSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";
import { inspect } from "node:util";

import { eventually, PACKAGE, range, start } from "./support/processes.js";
import { history, opened, payloads, realm, station, take } from "./support/stations.js";

const OPEN = { sources: "open" };

/** A store in memory, whose writes fail while `isBroken` is set. */
function memoryStore() {
  const [entries, locks] = [new Map(), new Set()];
  const store = {
    entries,
    isBroken: false,
    get: async (name) => entries.get(name),
    async set(name, text) {
      if (store.isBroken) throw new Error("the disk is full");
      entries.set(name, text);
    },
    lock: async (name) =>
      locks.has(name) ? undefined : (locks.add(name), () => locks.delete(name)),
  };
  return store;
}

describe("positions", { concurrency: 4 }, () => {
  it("a reader and the command continue from each other's file", async (t) => {
    const server = await station(t);
    const [node, resume] = [await opened(t, server.address), join(server.folder, "positions")];
    const first = await node.read("demo/a", { ...OPEN, resume });
    for (const word of ["one", "two"]) await node.send("demo/a", word);
    await take(first, 1);
    first.commit();
    await take(first, 1);
    await first.close();
    const flags = "--from open --resume positions --until-now --station".split(" ");
    assert.equal(await server.command(["sub", "demo/a", ...flags, server.address]), "two\n");
    await node.send("demo/a", "three");
    assert.deepEqual(payloads(await history(node, "demo/a", { resume })), ["three"]);
  });

  it("a position that PowerShell has saved as UTF-16 still resumes", async (t) => {
    const server = await station(t);
    const [node, resume] = [await opened(t, server.address), join(server.folder, "positions")];
    const reader = await node.read("demo/a", { ...OPEN, resume });
    await node.send("demo/a", "one");
    await take(reader, 1);
    reader.commit();
    await reader.close();
    writeFileSync(resume, `\ufeff${readFileSync(resume, "utf8")}`, "utf16le");
    await node.send("demo/a", "two");
    assert.deepEqual(payloads(await history(node, "demo/a", { resume })), ["two"]);
  });

  it("a killed process leaves its commit, and no lock", async (t) => {
    const server = await station(t);
    const [node, resume] = [await opened(t, server.address), join(server.folder, "positions")];
    const script = `
      import { open } from "tidings";
      const node = await open("${server.address}");
      const reader = await node.read("demo/a", { sources: "open", resume: "${resume}" });
      console.log("reading");
      await reader.nextFact();
      reader.commit();`;
    const other = start(t, process.execPath, ["--input-type=module", "-e", script], {
      cwd: PACKAGE,
    });
    await other.expect(/reading/);
    const inUse = { code: "store_failed", reason: "in_use" };
    await assert.rejects(node.read("demo/a", { ...OPEN, resume }), inUse);
    const before = readFileSync(resume, "utf8");
    for (const at of range(3)) await node.send("demo/a", at);
    await eventually(() => readFileSync(resume, "utf8") !== before);
    await other.kill();
    assert.deepEqual(payloads(await history(node, "demo/a", { resume })), [1, 2]);
  });

  it("a damaged position and that of another filter are refused and kept", async (t) => {
    const store = memoryStore();
    const node = await opened(t, (await station(t)).address, { store });
    await (await node.read("demo/a", { ...OPEN, resume: "a" })).close();
    store.entries.set("b", "{");
    const before = new Map(store.entries);
    for (const [resume, message] of [
      ["a", /saved for "demo\/a"/],
      ["b", /not JSON/],
    ]) {
      await assert.rejects(node.read("demo/b", { ...OPEN, resume }), {
        code: "store_failed",
        message,
      });
    }
    assert.deepEqual(store.entries, before);
    await node.read("demo/a", { ...OPEN, resume: "a" });
  });

  it("a failing store fails commit and close", async (t) => {
    const store = memoryStore();
    const node = await opened(t, (await station(t)).address, { store });
    const reader = await node.read("demo/a", { ...OPEN, resume: "a" });
    store.isBroken = true;
    await node.send("demo/a", 1);
    await take(reader, 1);
    const failure = { code: "store_failed", message: /the disk is full/ };
    await assert.rejects(
      eventually(() => reader.commit()),
      failure,
    );
    await assert.rejects(node.close(), failure);
  });

  it("a loss is reported once, although the program ends on it", async (t) => {
    const [server, store] = [await station(t), memoryStore()];
    const node = await opened(t, server.address, { store });
    const reader = await node.read("live/a", { ...OPEN, resume: "a" });
    await server.kill().then(server.start);
    await assert.rejects(take(reader, 1), { code: "possible_loss" });
    store.entries.set("copy", store.entries.get("a"));
    const again = await node.read("live/a", { ...OPEN, resume: "copy" });
    await node.send("live/a", 1);
    assert.deepEqual(payloads(await take(again, 1)), [1]);
  });

  it("closing the node saves the last commit", async (t) => {
    const [{ address }, store] = [await station(t), memoryStore()];
    const node = await opened(t, address, { store });
    const reader = await node.read("demo/a", { ...OPEN, resume: "a" });
    for (const at of range(3)) await node.send("demo/a", at);
    await take(reader, 2);
    reader.commit();
    await node.close();
    const next = await opened(t, address, { store });
    assert.deepEqual(payloads(await history(next, "demo/a", { resume: "a" })), [2]);
  });

  it("a program can keep the position as bytes", async (t) => {
    const node = await opened(t, (await station(t)).address);
    const reader = await node.read("demo/a", { ...OPEN, resumeFrom: undefined });
    for (const at of range(3)) await node.send("demo/a", at);
    await take(reader, 1);
    const resumeFrom = reader.position();
    assert.deepEqual(payloads(await history(node, "demo/a", { resumeFrom })), [1, 2]);
  });
});

describe("keys", { concurrency: 4 }, () => {
  it("a node has a fresh key unless it names one, which the command can use", async (t) => {
    const server = await station(t);
    const key = join(server.folder, "node.key");
    const [one, two] = await Promise.all(range(2).map(() => opened(t, server.address, { key })));
    assert.equal(one.id, two.id);
    assert.equal((await server.command(["id", key])).trim(), one.id);
    assert.equal(statSync(key).mode & 0o777, 0o600);
    await server.command(["pub", "demo/a", "-m", "x", "--key", key, "--station", server.address]);
    assert.notEqual((await opened(t, server.address)).id, (await opened(t, server.address)).id);
  });

  it("one node at a time publishes with a key, beyond every stored epoch", async (t) => {
    const [{ address }, store] = [await station(t), memoryStore()];
    const open = () => opened(t, address, { key: "k", store });
    const [one, two] = [await open(), await open()];
    const stored = () => Number(store.entries.get("k.epoch"));
    assert.equal(stored(), 0);
    const ahead = (Date.now() + 60_000) * 1000;
    store.entries.set("k.epoch", `${ahead}\n`);
    await one.send("demo/a", 1);
    const bound = stored();
    await assert.rejects(two.send("demo/a", "refused"), { code: "store_failed", reason: "in_use" });
    await one.close();
    await two.send("demo/a", 2);
    const [first, second, ...rest] = await history(two, "demo/a");
    assert.deepEqual([first.payload, second.payload, rest], [1, 2, []]);
    assert.ok(ahead < first.epoch && first.epoch <= bound);
    assert.ok(bound < second.epoch && second.epoch <= stored());
  });

  it("no error quotes a secret that was passed in place of a name", async (t) => {
    const server = await realm(t);
    const invitation = await server.invite();
    const [{ key }, node] = [JSON.parse(invitation), await opened(t, invitation)];
    const refused = (message) => (error) => {
      assert.equal(error.code, "invalid_argument");
      assert.match(error.message, message);
      return !inspect(error).includes(key.trim().slice(-16));
    };
    for (const secret of [invitation, key]) {
      await assert.rejects(opened(t, server.address, { key: secret }), refused(/contents of/));
      const reading = node.read("demo/acme/a", { ...OPEN, resume: secret });
      await assert.rejects(reading, refused(/contents of/));
    }
    await assert.rejects(opened(t, key), refused(/no address and no invitation/));
    await assert.rejects(opened(t, `'${invitation}'`), refused(/other text surrounds it/));
  });

  it("nothing is sent while the epoch cannot be stored", async (t) => {
    const [{ address }, store] = [await station(t), memoryStore()];
    const node = await opened(t, address, { key: "k", store });
    store.isBroken = true;
    await assert.rejects(node.send("demo/a", 1), { code: "store_failed", message: /disk is full/ });
    store.isBroken = false;
    for (const [damage, message] of [
      [() => store.entries.delete("k.epoch"), /missing/],
      [() => store.entries.set("k.epoch", "12"), /holds no epoch/],
    ]) {
      damage();
      await assert.rejects(node.send("demo/a", 2), { code: "store_failed", message });
    }
    store.entries.set("k.epoch", "0\n");
    await node.send("demo/a", 3);
    assert.deepEqual(payloads(await history(node, "demo/a")), [3]);
  });

  it("an invitation for an id needs that key, and never creates or replaces one", async (t) => {
    const team = await realm(t);
    const key = join(team.folder, "node.key");
    let invitation;
    const invite = async (id) => (invitation = await team.invite("--id", id, "--for", "8h"));
    const { id } = await opened(t, invite, { key });
    const again = await opened(t, invitation, { key });
    assert.equal(again.id, id);
    await again.send("demo/acme/a", 1);
    await assert.rejects(opened(t, invitation), {
      code: "invalid_argument",
      message: /has no key/,
    });
    writeFileSync(key, "damaged");
    await assert.rejects(opened(t, invite, { key }), { code: "store_failed" });
    assert.equal(readFileSync(key, "utf8"), "damaged");
    rmSync(key);
    await assert.rejects(opened(t, invitation, { key }), {
      code: "store_failed",
      message: /missing/,
    });
    assert.ok(!existsSync(key));
  });
});
