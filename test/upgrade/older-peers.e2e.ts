/** One node is upgraded in a cluster for which a rolling upgrade is not meant. Neither side may come to harm. */
// runner: release (too slow for CI)
// runner: slow
// runner: online (installs the packages of an earlier release)
import * as assert from "uvu/assert";
import { FEATURE_LEVEL, LEAST_FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { taken } from "../support/moves.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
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

    test(`a cluster of ${LAST_RELEASE.version} that still holds the level of ${REJECTED_RELEASE.version} is upgraded one node at a time`, async () => {
      const root = await releasedBuild(REJECTED_RELEASE.commit);
      const previous = await releasedBuild(LAST_RELEASE.commit);
      await withPaxlockCluster({ root, args: ARGS }, async (cluster) => {
        await untilLevel(cluster, LOW_LEVEL);
        assert.is(await taken(await cluster.node(1).client(), "PAXOS.UPGRADE", "HOLD"), LOW_LEVEL);
        for (const id of cluster.ids) await cluster.node(id).stop();
        for (const id of cluster.ids) await cluster.node(id).restart(previous);
        let locks = await takeLocks(cluster, 1, "before");
        assert.equal(await levelsOf(cluster), [LOW_LEVEL]);

        for (const id of [3, 2, 1]) {
          await cluster.node(id).restart(CHECKOUT);
          locks = await takeLocks(cluster, id, `through:${id}`);
          await assertEqualReplicas(cluster);
        }

        await untilLevel(cluster, LEAST_FEATURE_LEVEL);
        await taken(await cluster.node(1).client(), "PAXOS.UPGRADE", "CONFIRM");
        await assertUpgraded(cluster, locks, FEATURE_LEVEL);
        await assertEqualReplicas(cluster);
      });
    });
  },
  { timeoutMs: 180_000, unavailable: unavailable(REJECTED_RELEASE.commit) },
);
