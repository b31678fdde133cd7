/** Storing a verdict (the reason why a node must never start again) when the disk fails. */
import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { pino } from "pino";
import * as assert from "uvu/assert";
import type { Configuration } from "../../src/config/configuration.ts";
import { checkNoVerdict, storeVerdict } from "../../src/node/verdict-file.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

suite("cluster/verdict-file", (test) => {
  test("[D1] a removed node cannot restart, on this or an older release, even if writing verdict.txt fails", async () => {
    await withTemporaryDirectory((directory) => {
      const configuration = { directory, nodeId: 2, autoJoin: "" } as Configuration;
      // As on a full disk, the name exists but the write fails.
      mkdirSync(join(directory, "verdict.txt"));

      storeVerdict(
        configuration,
        { kind: "removed", peer: 1, reason: "" },
        pino({ enabled: false }),
      );

      assert.throws(() => checkNoVerdict(configuration), /cannot start/);
      assert.ok(existsSync(join(directory, "emptied.txt")));
    });
  });
});
