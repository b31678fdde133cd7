/** Runs short forms of the deployments benchmark. ZooKeeper takes part if it is installed. */
// runner: release
// runner: online (Go downloads etcd and the clients, and Maven downloads Redisson)
// runner: timed (unfinished pairs fail after five seconds)
import * as assert from "uvu/assert";
import { measureDeployedCost } from "../../bench/cost/deployed.ts";
import { measureHeldCost } from "../../bench/cost/held.ts";
import { measureDeployments } from "../../bench/deployments/deployments.ts";
import { readPlan } from "../../bench/deployments/plan.ts";
import { zookeeperService } from "../../bench/peers/servers/zookeeper.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const system = [
  "paxlock",
  "etcd",
  "paxlock-deployed",
  "etcd-tls",
  ...(zookeeperService().missing().length > 0 ? [] : ["zookeeper"]),
];

async function measure(loop: string, topology: string, seconds = "1") {
  const plan = readPlan({ system, loop: [loop], topology: [topology], rate: ["20"], seconds });
  const { rows, failures } = await withTemporaryDirectory((directory) =>
    measureDeployments({ directory, plan, rounds: 1, short: true, progress: () => undefined }),
  );
  assert.equal(failures, []);
  return rows;
}

suite(
  "bench/deployments",
  (test) => {
    test("every system takes its kinds of lock", async () => {
      const rows = await measure("closed", "machine");
      // The two systems with TLS take no queued lock.
      assert.is(rows.length, 4 * (system.length - 2) + 6);
      assert.equal(
        rows.filter((row) => row.agentMicros).map((row) => `${row.system} ${row.load.lock}`),
        ["simple", "simple", "Redisson"].map((lock) => `paxlock-deployed ${lock}`),
      );
      for (const row of rows)
        assert.ok(row.pairsPerSecond.min > 0 && row.remarks.length === 0, JSON.stringify(row));
    });

    test("the cost suite has four ratios, and agents only in the generated deployment", async () => {
      const costs = await withTemporaryDirectory((directory) =>
        measureDeployedCost({ directory, rounds: 1, short: true, progress: () => undefined }),
      );
      assert.equal(
        costs.map(({ ratio }) => Number.isFinite(ratio?.median)),
        [false, true, true, true, true],
      );
      assert.equal(
        costs.map(({ agentMicros }) => agentMicros.median > 0),
        [false, false, true, true, true],
      );
    });

    test("the cost of each held lock is compared with that in the last release", async () => {
      const costs = await withTemporaryDirectory((directory) =>
        measureHeldCost({ directory, rounds: 1, short: true, progress: () => undefined }),
      );
      assert.equal(
        costs.filter(({ ratio }) => Number.isFinite(ratio?.median)).map(({ name }) => name),
        ["simple lock", "Redisson lock", "Lua lock"],
      );
    });

    test("reads work on every system", async () => {
      const rows = await measure("reads", "machine");
      assert.is(rows.length, 2 * system.length);
      for (const row of rows)
        assert.ok(row.pairsPerSecond.min > 0 && row.remarks.length === 0, JSON.stringify(row));
    });

    test("no system bypasses the delayed links", async () => {
      const rows = await measure("open", "regions", "2");
      assert.is(rows.length, system.length);
      for (const row of rows) {
        assert.is(row.hosts.length, 3);
        for (const { medianMs } of row.hosts)
          assert.ok(medianMs >= 30 && medianMs < Infinity, JSON.stringify(row));
      }
    });
  },
  { timeoutMs: 600_000, needs: ["go", "cc", "java", "javac", "mvn"] },
);
