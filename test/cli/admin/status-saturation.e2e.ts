/** `paxlock status` while all clients use one node. */
// runner: release
// runner: timed (saturates a node)
import * as assert from "uvu/assert";
import { ManagedProcess } from "../../support/managed-process.ts";
import { withPaxlockCluster } from "../../support/paxlock-cluster.ts";
import { runPaxlock } from "../../support/paxlock-process.ts";
import { suite } from "../../support/suite.ts";
import { untilWith } from "../../support/until.ts";

const until = untilWith({ everyMs: 500 });

suite(
  "cli/status-saturation",
  (test) => {
    test("status names the saturated node, and the balancer asks for no more nodes", async () => {
      const args = ["--replicas", "3", "--balance-interval", "2000", "--node-capacity", "100"];
      await withPaxlockCluster({ args }, async (cluster) => {
        // Without pipelines, a fast processor would mostly wait for the disk.
        const load = new ManagedProcess({
          command: "redis-benchmark",
          args: `-h 127.0.0.1 -p ${cluster.clientPort(1)} -q -l -n 100000000 -c 200 -P 32 -r 10000 SET lock:__rand_int__ a NX PX 100`.split(
            " ",
          ),
        });
        try {
          await until(
            "node 1 is saturated",
            async () => (await cluster.status(1))?.saturation ?? null,
          );
          const text = await until("another node shows both warnings", async () => {
            const { stdout } = await runPaxlock(["status", "--port", `${cluster.clientPort(2)}`]);
            return /warning: node 1 is saturated .*because node 1 receives/s.test(stdout) && stdout;
          });
          assert.match(text, "the load needs 3 nodes");
        } finally {
          await load.end("SIGKILL");
        }
      });
    });
  },
  { timeoutMs: 120_000, needs: ["redis-benchmark"] },
);
