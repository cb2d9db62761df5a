import assert from "node:assert/strict";
import { describe, it } from "node:test";

import { Cbor } from "tidings";

import { range, run } from "./support/processes.js";
import { history, opened, payloads, station } from "./support/stations.js";

const nested = (depth, open, close) => open.repeat(depth) + close.repeat(depth);
const own = (key, value) => Object.fromEntries([[key, value]]);

// A value in Python, in JavaScript, and in the output of `tidings sub --json`. A fourth column has
// that output after JavaScript has sent its value, if it differs.
const EDGES = [
  ["None", null, "null"],
  ["[True, False]", [true, false], "[true,false]"],
  ["0", 0, "0"],
  ["2**32", 2 ** 32, "4294967296"],
  ["2**53 - 1", Number.MAX_SAFE_INTEGER, "9007199254740991"],
  ["1 - 2**53", Number.MIN_SAFE_INTEGER, "-9007199254740991"],
  ["2**53", 2n ** 53n, "9007199254740992"],
  ["-(2**53)", -(2n ** 53n), "-9007199254740992"],
  ["2**63 - 1", 2n ** 63n - 1n, "9223372036854775807"],
  ["-(2**63)", -(2n ** 63n), "-9223372036854775808"],
  ["20.0", 20, "20.0", "20"],
  ["-0.0", -0, "-0.0"],
  ["0.1", 0.1, "0.1"],
  ["2.0**53", 2 ** 53, "9007199254740992.0"],
  ["5e-324", Number.MIN_VALUE, "5e-324"],
  ["-1.7976931348623157e308", -Number.MAX_VALUE, "-1.7976931348623157e+308"],
  ["''", "", '""'],
  [String.raw`'\ufeff\0"\U0010ffff'`, '\ufeff\0"\u{10ffff}', '"\ufeff\\u0000\\"\u{10ffff}"'],
  ["b''", new Uint8Array(), '{"bytes":""}'],
  ["[bytes([0, 255])]", [Uint8Array.of(0, 255)], '[{"bytes":"00ff"}]'],
  ["([], {})", [[], {}], "[[],{}]"],
  ["{'1': 1, '': 2}", { 1: 1, "": 2 }, '{"":2,"1":1}'],
  ["{'__proto__': {'a': 1}}", own("__proto__", { a: 1 }), '{"__proto__":{"a":1}}'],
  ["{'constructor': None}", { constructor: null }, '{"constructor":null}'],
  [
    "{1: 'a', 'b': 2, -(2**63): 3}",
    new Map([
      [1, "a"],
      [-(2n ** 63n), 3],
      ["b", 2],
    ]),
    '{"1":"a","-9223372036854775808":3,"b":2}',
  ],
  [nested(63, "[", "]"), JSON.parse(nested(63, "[", "]")), nested(63, "[", "]")],
];

describe("payloads", { concurrency: 4 }, () => {
  it("the edges of every type pass from Python through JavaScript to the command", async (t) => {
    const server = await station(t);
    const python = [
      "import tidings",
      `with tidings.open("${server.address}") as node:`,
      ...EDGES.map(([value]) => `    node.submit("demo/python", ${value})`),
    ];
    await run(process.env.PYTHON ?? "python3", ["-c", python.join("\n")]);
    const node = await opened(t, server.address);
    const facts = await history(node, "demo/python");
    assert.deepEqual(
      payloads(facts),
      EDGES.map((edge) => edge[1]),
    );
    for (const fact of facts) {
      await node.submit("demo/value", fact.payload);
      await node.submit("demo/cbor", fact.cbor);
    }
    await node.flush();

    const shown = async (topic) => {
      const flags = "--from open --since start --until-now --json --station".split(" ");
      const output = await server.command(["sub", topic, ...flags, server.address]);
      return [...output.matchAll(/"payload":(.*)}$/gm)].map((found) => found[1]);
    };
    assert.deepEqual(
      await shown("demo/cbor"),
      EDGES.map((edge) => edge[2]),
    );
    assert.deepEqual(
      await shown("demo/value"),
      EDGES.map((edge) => edge[3] ?? edge[2]),
    );
    // JSON shows neither the type of a key nor that of bytes.
    const again = await history(node, "demo/value");
    const changed = EDGES.filter((_, at) => Buffer.compare(facts[at].cbor, again[at].cbor) !== 0);
    assert.deepEqual(
      changed.map(([value]) => value),
      ["20.0"],
    );
  });

  it("undefined and dates arrive as JSON.stringify writes them", async (t) => {
    const node = await opened(t, (await station(t)).address);
    const values = [{ a: 1, b: undefined }, [undefined, 1], new Date(0), { at: [new Date(1e12)] }];
    for (const value of values) await node.send("demo/a", value);
    assert.deepEqual(payloads(await history(node, "demo/a")), JSON.parse(JSON.stringify(values)));
  });

  it("each string, byte string and bigint of a value keeps its place", async (t) => {
    const node = await opened(t, (await station(t)).address);
    const texts = ["é", "", "ab", "\u{1f600}", "a€", "\ufeffc", "\u{1f600}\u{1f600}d", "e"];
    const parts = texts.map((text, at) => [text, Uint8Array.of(at), 2n ** 60n + BigInt(at)]);
    const value = Object.fromEntries(parts.map((part) => [part[0], part]));
    await node.send("demo/a", value);
    const [fact] = await history(node, "demo/a");
    assert.deepEqual(fact.payload, value);
    // The same mistake in both directions would otherwise pass.
    for (const text of texts) {
      const encoded = [0x83, 0x60 + Buffer.byteLength(text), ...Buffer.from(text), 0x41];
      assert.ok(Buffer.from(fact.cbor).includes(Buffer.from(encoded)), text);
    }
  });

  it("a getter may publish while its object is being encoded", async (t) => {
    const node = await opened(t, (await station(t)).address);
    await node.send("demo/a", {
      a: "before",
      b: {
        get c() {
          void node.submit("demo/a", ["inner"]);
          return "after";
        },
      },
    });
    const outer = { a: "before", b: { c: "after" } };
    assert.deepEqual(payloads(await history(node, "demo/a")), [["inner"], outer]);
  });

  it("any other value is refused with its path, and uses no number", async (t) => {
    const node = await opened(t, (await station(t)).address);
    const cycle = [];
    cycle.push(cycle, cycle);
    const parts = [NaN, -Infinity, 2n ** 63n, -(2n ** 63n) - 1n, "\ud800", Symbol()];
    parts.push(
      new Date(NaN),
      new Set(),
      new Int8Array(),
      new ArrayBuffer(1),
      () => {},
      new Cbor([1]),
    );
    parts.push(...[1.5, 2 ** 53, null, "\udc00"].map((key) => new Map([[key, 0]])));
    for (const part of parts) {
      const refusal = { code: "bad_payload", path: 'payload["a"][1]' };
      await assert.rejects(node.send("demo/a", { a: [0, part] }), refusal);
    }
    for (const whole of [
      undefined,
      cycle,
      JSON.parse(nested(65, "[", "]")),
      new Map([
        [1, 0],
        [1n, 0],
      ]),
      range(140_000),
      new Uint8Array(1 << 24),
      // Their copies would use up the memory.
      new Array(3000).fill("a".repeat(1_000_000)),
      new Array(2 ** 32 - 1),
      range(40).reduce((inner) => [inner, inner], 0),
      new Cbor([0x18, 0x01]),
      new Cbor(),
    ]) {
      await assert.rejects(node.send("demo/a", whole), { code: "bad_payload", path: "payload" });
    }
    await node.send("demo/a", [Buffer.from("a"), 5n, Object.create(null)]);
    const [fact] = await history(node, "demo/a");
    assert.deepEqual([fact.seq, fact.payload], [1, [Uint8Array.of(97), 5, {}]]);
  });
});
