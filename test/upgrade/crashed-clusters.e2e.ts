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
      test(`${name}: a majority serves the same holders, waiters and tokens, and the last node catches up`, async () => {
        const members = [...nodes, ...absent].sort((left, right) => left - right);
        const options = { ids: members, args: ["--groups", "2"], doors: ["redlock"] } as const;
        await withUnstartedCluster(options, async (cluster, scratch) => {
          unpackCluster(name, scratch);
          // The majority includes the node with the shortest log.
          const late = absent[0] ?? nodes[1] ?? 0;
          await cluster.start(members.filter((id) => id !== late));
          await assertLocks(await cluster.node(1).client(), locks);

          // An empty node must list the recorded addresses of the initial members, or else join.
          if (absent.length > 0) await cluster.startJoining(late, nodes);
          else await cluster.start([late]);

          await untilLevel(cluster, FEATURE_LEVEL);
          await cluster.untilWell();
          const client = await cluster.node(late).client();
          await assertLocks(client, locks);
          assert.equal(await answers(portsOf(cluster, late), queries), replies);
          await assertSuccessors(client, locks);
          await assertEqualReplicas(cluster);
        });
      });
    }
  },
  { timeoutMs: 180_000 },
);
