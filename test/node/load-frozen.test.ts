/** The frozen machine's file and its pinned hashes. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { brotliCompressSync } from "node:zlib";
import * as assert from "uvu/assert";
import { LEAST_FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { REPLAY_FLOOR } from "../../src/machine/frozen-machine.ts";
import { frozenMachines, frozenSource } from "../../src/node/load-frozen.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

suite("node/load-frozen", (test) => {
  test("the frozen machine loads with the installed interpreters, and raises a state to the replay floor", () => {
    const machine = frozenMachines(1)(0);

    machine.apply(machine.raisingEntry(0, 0), 1, () => false);

    assert.equal([machine.level], [REPLAY_FLOOR]);
    // Every peer must be able to apply that entry, and every leader stamps at least the level of its peers.
    assert.ok(LEAST_FEATURE_LEVEL >= machine.level);
  });

  test("a missing, damaged or different file is rejected with its path and the remedy", () =>
    withTemporaryDirectory((directory) => {
      const path = join(directory, "machine.br");
      const rejects = (reason: string): void =>
        assert.throws(
          () => frozenSource(path),
          new RegExp(`${path} is missing or damaged \\(.*${reason}.*\\); install Paxlock again`),
        );
      rejects("ENOENT");
      writeFileSync(path, "not compressed");
      rejects("");
      writeFileSync(path, brotliCompressSync("module.exports = {};"));
      rejects("SHA-256");
    }));
});
