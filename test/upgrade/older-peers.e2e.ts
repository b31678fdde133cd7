/** One node is upgraded in a cluster for which a rolling upgrade is not meant. Neither side may come to harm. */
// runner: slow
// runner: online (installs the packages of an earlier release)
import * as assert from "uvu/assert";
import { FEATURE_LEVEL, LEAST_FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { taken } from "../support/moves.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlockCluster, withUnstartedCluster } from "../support/paxlock-cluster.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";
import { assertEqualReplicas, assertLocks, assertSuccessors } from "./checks.ts";
import { levelsOf, untilLevel } from "./levels.ts";
import type { ReportedLock } from "./lock-report.ts";
import { reportLocks } from "./lock-report.ts";
import { LAST_RELEASE, REJECTED_RELEASE, releasedBuild, unavailable } from "./released-build.ts";

const CHECKOUT = new URL("../../", import.meta.url);
const LEASE_MS = 3_600_000;
const LOW_LEVEL = LEAST_FEATURE_LEVEL - 1;
const ARGS = ["--groups", "2"];

/** Takes ten locks with a waiter each through node `id`, and returns all locks. */
async function takeLocks(
  cluster: PaxlockCluster,
  id: number,
  prefix: string,
): Promise<readonly ReportedLock[]> {
  const client = await cluster.node(id).client();
  for (let number = 0; number < 10; number += 1) {
    const acquire = ["LOCK.ACQUIRE", `${prefix}:${number}`];
    await taken(client, ...acquire, "holder", LEASE_MS);
    await taken(client, ...acquire, "next", LEASE_MS, "WAIT", LEASE_MS, "ASYNC");
  }
  return reportLocks(client);
}

async function untilLogged(cluster: PaxlockCluster, id: number, text: string): Promise<void> {
  const node = cluster.node(id);
  await until(
    () => `node ${id} logs "${text}"\n${node.stdout}`,
    () => node.log.some(({ msg }) => msg?.includes(text)),
  );
}

async function assertUpgraded(
  cluster: PaxlockCluster,
  locks: readonly ReportedLock[],
  level: number,
): Promise<void> {
  await untilLevel(cluster, level);
  for (const id of cluster.ids) await assertLocks(await cluster.node(id).client(), locks);
  await assertSuccessors(await cluster.node(1).client(), locks);
}

suite(
  "upgrade/older-peers",
  (test) => {
    test(`nodes of ${REJECTED_RELEASE.version} keep serving without an upgraded node, which can return; the offline upgrade works`, async () => {
      const root = await releasedBuild(REJECTED_RELEASE.commit);
      await withPaxlockCluster({ root, args: ARGS }, async (cluster) => {
        await untilLevel(cluster, LOW_LEVEL);
        await takeLocks(cluster, 1, "before");

        await cluster.node(1).restart(CHECKOUT);
        for (const id of cluster.ids)
          await untilLogged(
            cluster,
            id,
            "stop all nodes, copy their data directories, and start each",
          );
        const locks = await takeLocks(cluster, 2, "meanwhile");

        await cluster.node(1).restart(root);
        await cluster.untilWell();
        assert.equal(await levelsOf(cluster), [LOW_LEVEL]);
        await assertLocks(await cluster.node(1).client(), locks);

        for (const id of cluster.ids) await cluster.node(id).stop();
        for (const id of cluster.ids) await cluster.node(id).restart(CHECKOUT);
        await assertUpgraded(cluster, locks, FEATURE_LEVEL);
        await assertEqualReplicas(cluster);
      });
    });

    test(`nodes of ${LAST_RELEASE.version} keep a level that their option holds, until they restart without it`, async () => {
      const root = await releasedBuild(LAST_RELEASE.commit);
      const hold = ["--hold-feature-level", String(LOW_LEVEL)];
      // Node 1 must also judge the hold while it hosts only some groups.
      const args = ["--groups", "4", "--replicas", "3", "--balance-interval", "200ms"];
      await withUnstartedCluster({ root, nodes: 4, args }, async (cluster) => {
        await cluster.start([1, 2, 3, 4], hold);
        await untilLevel(cluster, LOW_LEVEL);
        await until("node 1 lacks a group", async () =>
          (await cluster.status(1))?.groups.some(({ hosted }) => hosted === false),
        );
        await takeLocks(cluster, 1, "before");

        await cluster.node(1).restart(CHECKOUT);
        for (const id of [2, 3, 4])
          await untilLogged(cluster, id, `restart node ${id} without --hold-feature-level`);
        const locks = await takeLocks(cluster, 2, "meanwhile");
        assert.equal(await levelsOf(cluster, [2, 3, 4]), [LOW_LEVEL]);

        for (const id of [2, 3, 4]) await cluster.node(id).restart(root);
        await assertUpgraded(cluster, locks, LEAST_FEATURE_LEVEL);
        await assertEqualReplicas(cluster);
      });
    });

    test(`a cluster of ${LAST_RELEASE.version} that an absent node keeps at a low level is upgraded one node at a time`, async () => {
      const root = await releasedBuild(LAST_RELEASE.commit);
      await withUnstartedCluster({ root, args: ARGS }, async (cluster) => {
        await cluster.start([1, 2]);
        await takeLocks(cluster, 1, "before");
        assert.ok(Math.max(...(await levelsOf(cluster))) < LEAST_FEATURE_LEVEL);

        await cluster.node(1).restart(CHECKOUT);
        const locks = await takeLocks(cluster, 2, "meanwhile");
        await cluster.node(2).restart(CHECKOUT);

        await assertUpgraded(cluster, locks, LEAST_FEATURE_LEVEL);
      });
    });
  },
  { timeoutMs: 180_000, unavailable: unavailable(REJECTED_RELEASE.commit) },
);
