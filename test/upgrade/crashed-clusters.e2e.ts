/** Real nodes start on the data directories of clusters that earlier releases ran until `kill -9`. */
// runner: slow
import * as assert from "uvu/assert";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { withUnstartedCluster } from "../support/paxlock-cluster.ts";
import { suite } from "../support/suite.ts";
import { assertEqualReplicas, assertLocks, assertSuccessors } from "./checks.ts";
import { answers, portsOf } from "./feature-load.ts";
import { untilLevel } from "./levels.ts";
import { recordedClusters, unpackCluster } from "./recorded-clusters.ts";

suite(
  "upgrade/crashed-clusters",
  (test) => {
    for (const { name, nodes, absent, locks, queries, replies } of recordedClusters()) {
      test(`${name}: a majority, and then every node, serves the same holders, waiters and tokens`, async () => {
        const members = [...nodes, ...absent].sort((left, right) => left - right);
        const options = { ids: members, args: ["--groups", "2"], doors: ["redlock"] } as const;
        await withUnstartedCluster(options, async (cluster, scratch) => {
          unpackCluster(name, scratch);
          // Of three nodes none can be spared, because their checkpoints still list a removed fourth member.
          const late = nodes.length > 3 ? nodes.slice(1, 2) : [];
          await cluster.start(nodes.filter((id) => !late.includes(id)));
          await assertLocks(await cluster.node(1).client(), locks);

          // An empty node must list the recorded addresses of the initial members, or else join.
          for (const id of absent) await cluster.startJoining(id, nodes);
          await cluster.start(late);

          await untilLevel(cluster, FEATURE_LEVEL);
          await cluster.untilWell();
          for (const id of members) {
            await assertLocks(await cluster.node(id).client(), locks);
            assert.equal(await answers(portsOf(cluster, id), queries), replies);
          }
          await assertSuccessors(await cluster.node(1).client(), locks);
          await assertEqualReplicas(cluster);
        });
      });
    }
  },
  { timeoutMs: 180_000 },
);
