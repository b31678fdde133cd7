/** A rolling upgrade from a real build of the previous release: what survives it, and when it can be rolled back. */
// runner: timed (needs both cores)
// runner: online (installs the packages of an earlier release)
import { join } from "node:path";
import * as assert from "uvu/assert";
import type { ClusterView } from "../../src/commands/paxos/cluster-view.ts";
import { VERSION } from "../../src/config/version.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { beginMove, followMove, taken, textOf } from "../support/moves.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";
import { assertEqualReplicas } from "./checks.ts";
import { answers, FeatureLoad, portsOf } from "./feature-load.ts";
import { handOver } from "./hand-over.ts";
import { levelsOf, untilLevel } from "./levels.ts";
import { LAST_RELEASE, releasedBuild, unavailable } from "./released-build.ts";
import { withRunningTenants } from "./running-tenants.ts";

const CHECKOUT = new URL("../../", import.meta.url);
const NODES = [1, 2, 3];
const LEASE_MS = 3_600_000;
const NEW = [VERSION, FEATURE_LEVEL] as const;
const OLD = [LAST_RELEASE.version, LAST_RELEASE.featureLevel] as const;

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

/** Restarts the nodes one at a time with another build. */
async function roll(cluster: PaxlockCluster, build: URL, ids: readonly number[]): Promise<void> {
  for (const id of ids) {
    await cluster.node(id).restart(build);
    await cluster.untilWell();
  }
}

async function assertNoDowngrade(cluster: PaxlockCluster, root: URL): Promise<void> {
  const outcome = await cluster
    .node(1)
    .restart(root)
    .then(() => "it started", String);
  assert.match(outcome, `has feature level ${FEATURE_LEVEL}, and this release`);
}

/** Runs `body` on a cluster of the previous release, while applications lock through an old and a new agent. */
async function withOldCluster(
  body: (parts: {
    cluster: PaxlockCluster;
    root: URL;
    load: FeatureLoad;
    scratch: string;
    /** See `withRunningTenants`. */
    grow: () => Promise<void>;
  }) => Promise<void>,
): Promise<void> {
  const root = await releasedBuild(LAST_RELEASE.commit);
  const args = ["--groups", "2", "--history", "stdout"];
  await withPaxlockCluster({ root, args, doors: ["redlock"] }, async (cluster, scratch) => {
    await untilLevel(cluster, OLD[1]);
    const load = new FeatureLoad(portsOf(cluster, 1));
    try {
      await load.run("before", OLD[1]);
      await withRunningTenants(cluster, root, async (grow) =>
        body({ cluster, root, load, scratch, grow }),
      );
      await assertNoDowngrade(cluster, root);
    } finally {
      load.close();
    }
  });
}

suite(
  "upgrade/rolling",
  (test) => {
    test("a rolling upgrade keeps locks, tokens, users and tenants, serves throughout, and finally raises the feature level", () =>
      withOldCluster(async ({ cluster, load, grow }) => {
        const expected = await answers(portsOf(cluster, 1), load.queries);
        let token = await passLockAround(cluster, 0n);

        for (const id of NODES) {
          assert.equal(await levelsOf(cluster), [OLD[1]]);
          await roll(cluster, CHECKOUT, [id]);
          await grow();
          if (id === 1) {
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
          for (const asked of NODES)
            assert.equal(await answers(portsOf(cluster, asked), load.queries), expected);
          if (id === 2) {
            const view = JSON.parse(await status(cluster, 1, "--json")) as ClusterView;
            assert.equal([releasesOf(view), view.mixed], [[NEW, NEW, OLD], true]);
          }
        }

        await untilLevel(cluster, FEATURE_LEVEL);
        const view = JSON.parse(await status(cluster, 1, "--json")) as ClusterView;
        assert.equal([releasesOf(view), view.mixed], [[NEW, NEW, NEW], false]);
        await passLockAround(cluster, token);
        await useInternalOperations(cluster, "after");
        assert.equal(await answers(portsOf(cluster, 2), load.queries), expected);
      }));

    test("a held upgrade can be rolled back with all locks intact, until it is confirmed", () =>
      withOldCluster(async ({ cluster, root, load, scratch, grow }) => {
        const upgrade = async (id: number, action: string): Promise<string> =>
          textOf(await (await cluster.node(id).client()).call("PAXOS.UPGRADE", action));
        let token = await passLockAround(cluster, 0n);
        assert.is(await upgrade(2, "HOLD"), String(OLD[1]));
        await roll(cluster, CHECKOUT, NODES);

        await grow();
        await load.run("held", OLD[1]);
        await useInternalOperations(cluster, "held");
        token = await passLockAround(cluster, token);
        const backup = ["backup", join(scratch, "held.backup")];
        assert.is((await runPaxlock([...backup, "--port", String(cluster.clientPort(2))])).code, 0);
        const shown = await status(cluster, 3);
        assert.match(shown, `feature level in use: ${OLD[1]}, supported by all nodes: ${NEW[1]}`);
        assert.match(shown, `or roll back to a release with feature level ${OLD[1]}`);
        const expected = await answers(portsOf(cluster, 1), load.queries);

        // The old release reads the new one's log on node 1, and its checkpoints on the other nodes.
        await cluster.node(1).kill();
        await roll(cluster, root, [1]);
        assert.match(await upgrade(2, "CONFIRM"), "the release of node 1");
        await roll(cluster, root, [2, 3]);
        await grow();
        assert.equal(await answers(portsOf(cluster, 2), load.queries), expected);
        token = await passLockAround(cluster, token);
        await assertEqualReplicas(cluster);

        await roll(cluster, CHECKOUT, NODES);
        assert.equal(await levelsOf(cluster), [OLD[1]]);
        assert.is(await upgrade(3, "CONFIRM"), "OK");
        await untilLevel(cluster, FEATURE_LEVEL);
        assert.equal(await answers(portsOf(cluster, 2), load.queries), expected);
        await passLockAround(cluster, token);
        await assertEqualReplicas(cluster);
      }));
  },
  { timeoutMs: 240_000, unavailable: unavailable(LAST_RELEASE.commit) },
);
