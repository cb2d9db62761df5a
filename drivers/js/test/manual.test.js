import assert from "node:assert/strict";
import { mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, it } from "node:test";

import { blocks, MANUAL } from "./support/manual.js";
import { PACKAGE, run } from "./support/processes.js";
import { realm } from "./support/stations.js";

describe("the manual", { concurrency: 3 }, () => {
  it("has examples", () => {
    assert.ok(blocks("js").length > 0);
    assert.equal(blocks("js").length, MANUAL.split("```js").length - 1);
  });

  for (const { heading, code, output } of blocks("js")) {
    it(`shows what its example prints: ${heading}`, async (t) => {
      const { folder, invite } = await realm(t, { flags: ["--presence", "members"] });
      for (const name of ["alice", "bob"]) {
        writeFileSync(join(folder, `${name}.json`), await invite(name));
      }
      mkdirSync(join(folder, "node_modules"));
      symlinkSync(PACKAGE, join(folder, "node_modules/tidings"));
      writeFileSync(join(folder, "example.mjs"), code);
      assert.equal(await run(process.execPath, ["example.mjs"], { cwd: folder }), output);
    });
  }
});
