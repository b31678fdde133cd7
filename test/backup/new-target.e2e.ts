/** A restore into a cluster that has only just started, and has not reached its feature level yet. */
import { join } from "node:path";
import * as assert from "uvu/assert";
import { withUnstartedCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock, withPaxlock } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";

const NEW = ["--cluster-id", "new", "--groups", "2"];

suite(
  "backup/new-target",
  (test) => {
    test("a backup with a plain key is restored at once, also while a member has never started", async () => {
      await withUnstartedCluster({ args: NEW }, async (cluster, scratch) => {
        const backup = join(scratch, "backup");
        await withPaxlock({ args: ["--groups", "1"] }, async (old) => {
          await (await old.client()).call("SET", "session", "a");
          assert.is((await runPaxlock(["backup", backup, "--port", String(old.port)])).code, 0);
        });
        await cluster.start([1, 2], ["--bootstrap", "restore"]);

        const options = ["--hold", "1s", "--drill", "--port", String(cluster.clientPort(2))];
        const { code, stdout, stderr } = await runPaxlock(["restore", backup, ...options]);
        assert.is(code, 0, stderr);
        assert.match(stdout, "1 key");
      });
    });
  },
  { timeoutMs: 120_000 },
);
