/** A new cluster serves lock clients before its last node has started. */
// runner: release
import * as assert from "uvu/assert";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { withUnstartedCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

/** Sends a numbered request, and returns the first reply that a client would not retry. */
async function acquire(cluster: PaxlockCluster, node: number, key: string): Promise<string> {
  const client = await cluster.node(node).client();
  let number = 0;
  return until("a final reply", async () => {
    number += 1;
    const reply = await client.call("LOCK.ACQUIRE", key, "me", 600_000, "SEQ", "id", number);
    if (Array.isArray(reply)) return "granted";
    return !/CLUSTERDOWN|TRYAGAIN|UNKNOWN/.test(JSON.stringify(reply)) && JSON.stringify(reply);
  });
}

async function levelOf(cluster: PaxlockCluster, node: number): Promise<number> {
  const groups = (await cluster.status(node))?.groups ?? [];
  return Math.max(...groups.map(({ featureLevel }) => featureLevel));
}

suite(
  "cluster/new cluster",
  (test) => {
    test("two of three nodes grant numbered requests, and reach the full level without the third", async () => {
      await withUnstartedCluster({ args: ["--groups", "4"] }, async (cluster) => {
        await cluster.start([1, 2]);
        for (const key of "abcd") {
          for (const node of [1, 2])
            assert.is(await acquire(cluster, node, `{${key}}${node}`), "granted");
        }
        await until("the full level", async () => (await levelOf(cluster, 1)) === FEATURE_LEVEL);
        // Agents use no cluster without an identity.
        const client = await cluster.node(1).client();
        await until("an identity", async () => Array.isArray(await client.call("PAXOS.IDENTITY")));

        await cluster.start([3]);
        await cluster.untilWell();
        assert.is(await acquire(cluster, 3, "late"), "granted");
        await until("the full level", async () => (await levelOf(cluster, 3)) === FEATURE_LEVEL);
      });
    });
  },
  { timeoutMs: 90_000 },
);
