/** The lock history that a real build of version 0.5.1 has stored or buffered survives an upgrade. */
// runner: release
// runner: online (installs the packages of an earlier release)
import { join } from "node:path";
import * as assert from "uvu/assert";
import { DRAINED, found, untilInfo, use } from "../history/node-history.ts";
import { withPaxlock } from "../support/paxlock-process.ts";
import { withPostgres } from "../support/postgres.ts";
import { suite } from "../support/suite.ts";
import { RELEASE_0_5, releasedBuild, unavailable } from "./released-build.ts";

suite(
  "upgrade/old-history",
  (test) => {
    test("the history of version 0.5.1 is still found, and its buffered events are delivered", async () => {
      const root = await releasedBuild(RELEASE_0_5.commit);
      const keys = ["job", "\\long".repeat(1_000)];
      await withPostgres(async (postgres) => {
        const options = {
          directory: join(postgres.directory, "node"),
          args: ["--history", postgres.url(), "--groups", "2"],
        };
        await withPaxlock({ ...options, root }, async (node) => {
          const client = await node.client();
          await untilInfo(client, /exported=[1-9]/);
          for (const key of keys) await use(client, key, "stored");
          await untilInfo(client, DRAINED);
          await postgres.crash();
          for (const key of keys) await use(client, key, "in a checkpoint");
          await node.restart();
          for (const key of keys) await use(await node.client(), key, "in the log");
          await node.kill();
        });
        await postgres.start();
        const args = [...options.args, "--history-owners", "text"];
        await withPaxlock({ ...options, args }, async (node) => {
          const client = await node.client();
          for (const key of keys) {
            await use(client, key, "new");
            assert.equal(await found(client, "KEY", key), [
              "stored",
              "in a checkpoint",
              "in the log",
              "new",
            ]);
          }
          await untilInfo(client, /dropped=0,/);
        });
      });
    });
  },
  { needs: "initdb", timeoutMs: 240_000, unavailable: unavailable(RELEASE_0_5.commit) },
);
