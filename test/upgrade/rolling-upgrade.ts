/** Rolling upgrades from real builds of earlier releases: what survives them, and when the feature level rises. */
import { join } from "node:path";
import * as assert from "uvu/assert";
import type { ClusterView } from "../../src/commands/paxos/cluster-view.ts";
import { VERSION } from "../../src/config/version.ts";
import { FEATURE_LEVEL, FEATURES, ROLLBACK_LEVEL_MIN } from "../../src/machine/feature-level.ts";
import { beginMove, followMove, taken, textOf } from "../support/moves.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";
import type { Ports } from "./feature-load.ts";
import { answers, FeatureLoad } from "./feature-load.ts";
import { handOver } from "./hand-over.ts";
import type { ReleasedCommit } from "./released-build.ts";
import { releasedBuild, unavailable } from "./released-build.ts";
import { withRunningTenants } from "./running-tenants.ts";

const CHECKOUT = new URL("../../", import.meta.url);
const NODES = [1, 2, 3];
const LEASE_MS = 3_600_000;
const NEW = [VERSION, FEATURE_LEVEL] as const;

/** Returns a node's client port, and the Redlock port of node 1, where the test load took its Redlock lock. */
function portsOf(cluster: PaxlockCluster, id: number): Ports {
  return { client: cluster.clientPort(id), redlock: cluster.doorPort(1, "redlock") };
}

/** Waits until `paxlock status` exits with 0, and returns its output. It exits with 1 during an election. */
async function status(
  cluster: PaxlockCluster,
  id: number,
  ...options: readonly string[]
): Promise<string> {
  const args = ["status", "--port", String(cluster.clientPort(id)), ...options];
  let output = "";
  return until(
    () => `paxlock status exits with 0\n${output}`,
    async () => {
      const { code, stdout, stderr } = await runPaxlock(args);
      output = stdout + stderr;
      return code === 0 && stdout;
    },
  );
}

/**
 * Each node in turn takes one lock, which excludes the next node, and moves it to another group.
 * Returns the last fencing token.
 */
async function passLockAround(cluster: PaxlockCluster, tokenBefore: bigint): Promise<bigint> {
  let token = tokenBefore;
  for (const id of NODES) {
    const client = await cluster.node(id).client();
    const rival = await cluster.node((id % NODES.length) + 1).client();
    const [granted] = (await taken(client, "LOCK.ACQUIRE", "passed", `node-${id}`, LEASE_MS)) as [
      string,
    ];
    assert.ok(BigInt(granted) > token, `token ${granted} follows ${token}`);
    token = BigInt(granted);
    await followMove(client, await beginMove(client, "KEY", "passed", "TO", id - 1));
    assert.is(await taken(rival, "LOCK.ACQUIRE", "passed", "rival", LEASE_MS), null);
    assert.is(await taken(rival, "LOCK.RELEASE", "passed", `node-${id}`), 1);
  }
  return token;
}

/** Sends commands that become internal operations through each node, and so to leaders of both releases. */
async function useInternalOperations(cluster: PaxlockCluster, name: string): Promise<void> {
  for (const id of NODES) {
    const client = await cluster.node(id).client();
    const [list, lock] = [`${name}:list:${id}`, `${name}:lock:${id}`];
    await taken(client, "RPUSH", list, "a", "b");
    assert.equal(await taken(client, "BLPOP", list, 1), [list, "a"]);
    await taken(client, "MULTI");
    await taken(client, "BLPOP", list, 1);
    assert.equal(await taken(client, "EXEC"), [[list, "b"]]);
    await taken(client, "LOCK.ACQUIRE", lock, "holder", LEASE_MS);
    const wait = ["LOCK.ACQUIRE", lock, "waiter", LEASE_MS, "WAIT", LEASE_MS, "ASYNC"];
    const ticket = textOf(await taken(client, ...wait));
    assert.match(textOf(await taken(client, "LOCK.CANCEL", ticket)), "cancelled");
    assert.equal(await taken(client, "KEYS", lock), [lock]);
    assert.equal(await taken(client, "SCRIPT", "EXISTS", "0".repeat(40)), [0]);
  }
}

function releasesOf({ nodes }: ClusterView): unknown {
  return nodes.map(({ version, featureLevel }) => [version, featureLevel]);
}

async function upgradeFrom(release: ReleasedCommit): Promise<void> {
  const OLD = [release.version, release.featureLevel] as const;
  const root = await releasedBuild(release.commit);
  await withPaxlockCluster(
    { root, args: ["--groups", "2"], doors: ["redlock"] },
    async (cluster) => {
      const load = new FeatureLoad(portsOf(cluster, 1));
      try {
        await load.run("before", release.featureLevel);
        let expected: unknown;
        const upgrade = async (whileMixed?: () => Promise<void>): Promise<void> => {
          expected = await answers(portsOf(cluster, 1), load.queries);
          let token = await passLockAround(cluster, 0n);

          for (const id of NODES) {
            await cluster.node(id).restart(CHECKOUT);
            await cluster.untilWell();
            if (id === 1) {
              await whileMixed?.();
              // Node 3 is an old node. The status must be complete through it, too.
              assert.match(
                await status(cluster, 3),
                `~ mixed cluster: ${NEW[0]} (feature level ${NEW[1]}) on node 1; ${OLD[0]} (feature level ${OLD[1]}) on nodes 2, 3.`,
              );
              await status(cluster, 3, "--before-stop");
              // The new node leads one group and forwards to an old leader in the others.
              await handOver(cluster, [1, 2, 3]);
              await useInternalOperations(cluster, "mixed");
            }
            token = await passLockAround(cluster, token);
            for (const asked of NODES) {
              assert.equal(await answers(portsOf(cluster, asked), load.queries), expected);
            }
            if (id === 2) {
              const view = JSON.parse(await status(cluster, 1, "--json")) as ClusterView;
              assert.equal([releasesOf(view), view.mixed], [[NEW, NEW, OLD], true]);
            }
            if (id === 3) break;
            const levels = (await cluster.status(id))?.groups.map(
              ({ featureLevel }) => featureLevel,
            );
            assert.equal(levels, [OLD[1], OLD[1], OLD[1]]);
          }

          const view = await cluster.until("the level rises", ({ featureLevel }) =>
            featureLevel === FEATURE_LEVEL ? null : `it is ${featureLevel}`,
          );
          assert.equal([releasesOf(view), view.mixed], [[NEW, NEW, NEW], false]);
          await passLockAround(cluster, token);
          await useInternalOperations(cluster, "after");
          assert.equal(await answers(portsOf(cluster, 2), load.queries), expected);
        };
        await (release.version === "0.12.0"
          ? withRunningTenants(cluster, root, upgrade)
          : upgrade());

        const downgrade = await cluster
          .node(1)
          .restart(root)
          .then(() => "it started", String);
        if (release.featureLevel < FEATURE_LEVEL) {
          assert.match(downgrade, `has feature level ${FEATURE_LEVEL}, and this release`);
          return;
        }
        assert.is(downgrade, "it started");
        await cluster.untilWell();
        assert.equal(await answers(portsOf(cluster, 1), load.queries), expected);
      } finally {
        load.close();
      }
    },
  );
}

/** Upgrades with `--hold-feature-level`, rolls back to the old release, upgrades again, and confirms. */
async function rollBackTo({ commit, featureLevel: held }: ReleasedCommit): Promise<void> {
  const root = await releasedBuild(commit);
  const raisesLevel = held < FEATURE_LEVEL;
  const hold = ["--hold-feature-level", String(held)];
  const args = ["--groups", "2", "--history", "stdout"];
  await withPaxlockCluster({ root, args, doors: ["redlock"] }, async (cluster, scratch) => {
    const load = new FeatureLoad(portsOf(cluster, 1));
    const command = async (id: number, ...words: readonly string[]): Promise<string> =>
      textOf(await (await cluster.node(id).client()).call(...words));
    const roll = async (build: URL, options: readonly string[], ids = NODES): Promise<void> => {
      for (const id of ids) {
        await cluster.node(id).restart(build, options);
        await cluster.untilWell();
        await status(cluster, id);
      }
    };
    try {
      await load.run("before", held);
      let token = await passLockAround(cluster, 0n);
      await roll(CHECKOUT, hold);

      await load.run("held", held);
      await useInternalOperations(cluster, "held");
      token = await passLockAround(cluster, token);
      if (held < FEATURES.leaderPreference) {
        assert.match(await command(2, "PAXOS.PREFER", "NODE", "1"), "awaits confirmation");
        assert.match(await command(2, "PAXOS.RESTORE"), "without --hold-feature-level");
        assert.match(await command(2, "PAXOS.NEWID", "request"), "confirm the upgrade");
      } else assert.is(await command(2, "PAXOS.PREFER", "NODE", "1"), "OK");
      const backup = [
        "backup",
        join(scratch, "held.backup"),
        "--port",
        String(cluster.clientPort(2)),
      ];
      assert.is((await runPaxlock(backup)).code, 0);
      const shown = await status(cluster, 3);
      if (raisesLevel) {
        assert.match(
          shown,
          `feature level in use: ${held}, supported by all nodes: ${FEATURE_LEVEL}`,
        );
        assert.match(shown, "an upgrade awaits confirmation (held by nodes 1, 2, 3)");
        assert.match(shown, `or roll back to a release with feature level ${held}`);
      } else assert.not.match(shown, "awaits confirmation");
      const expected = await answers(portsOf(cluster, 1), load.queries);

      // The old release reads the new one's log on node 1, and its checkpoints on the other nodes.
      await cluster.node(1).kill();
      await roll(root, [], [1]);
      const early = await command(2, "PAXOS.UPGRADE", "CONFIRM");
      assert.match(early, raisesLevel ? "the release of node 1" : /^OK$/);
      await roll(root, [], [2, 3]);
      assert.equal(await answers(portsOf(cluster, 2), load.queries), expected);
      token = await passLockAround(cluster, token);

      await roll(CHECKOUT, hold);
      assert.is(await command(3, "PAXOS.UPGRADE", "CONFIRM"), "OK");
      await until(
        "node 3 has applied the confirmation",
        async () => (await cluster.status(3))?.groups[0]?.featureLevel === FEATURE_LEVEL,
      );
      assert.is(await command(3, "PAXOS.PREFER", "NODE", "1"), "OK");
      await roll(CHECKOUT, hold, [2]);
      assert.match(await status(cluster, 2), `feature level in use: ${FEATURE_LEVEL}\n`);
      assert.equal(await answers(portsOf(cluster, 2), load.queries), expected);
      await passLockAround(cluster, token);

      const downgrade = await cluster
        .node(1)
        .restart(root)
        .then(() => "it started", String);
      const refusal = `has feature level ${FEATURE_LEVEL}, and this release`;
      assert.match(downgrade, raisesLevel ? refusal : "it started");
    } finally {
      load.close();
    }
  });
}

/** Two upgrades use both cores. More clusters would only add heartbeats while they wait for a CPU. */
async function forEachRelease(
  releases: readonly ReleasedCommit[],
  upgrade: (release: ReleasedCommit) => Promise<void>,
): Promise<void> {
  const queue = [...releases];
  const failures: Error[] = [];
  const lane = async (): Promise<void> => {
    for (let next = queue.shift(); next !== undefined; next = queue.shift()) {
      try {
        await upgrade(next);
      } catch (cause) {
        failures.push(new Error(`upgrade from ${next.version}: ${String(cause)}`, { cause }));
      }
    }
  };
  await Promise.all([lane(), lane()]);
  if (failures[0] !== undefined) throw failures[0];
}

export function rollingUpgradeSuite(
  name: string,
  releases: readonly ReleasedCommit[],
  reversible = releases.filter(({ featureLevel }) => featureLevel >= ROLLBACK_LEVEL_MIN),
): void {
  suite(
    name,
    (test) => {
      test("a rolling upgrade keeps locks, tokens, users and tenants, serves throughout, and finally raises the feature level", () =>
        forEachRelease(releases, upgradeFrom));

      test("an upgrade with --hold-feature-level can be rolled back with all locks intact, until it is confirmed", () =>
        forEachRelease(reversible, rollBackTo));
    },
    {
      timeoutMs: 240_000 * Math.ceil(releases.length / 2),
      unavailable:
        [...releases, ...reversible].map(({ commit }) => unavailable(commit)).find(Boolean) ?? null,
    },
  );
}
