/** A rolling upgrade from a real build of the last release: what survives it, and when the feature level rises. */
import * as assert from "uvu/assert";
import type { ClusterView } from "../../src/commands/cluster-view.ts";
import { VERSION } from "../../src/config/version.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { beginMove, followMove, taken } from "../support/moves.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock } from "../support/paxlock-process.ts";
import { suite } from "../support/suite.ts";
import type { Ports } from "./feature-load.ts";
import { answers, FeatureLoad } from "./feature-load.ts";
import { LAST_RELEASE, releasedBuild, unavailable } from "./released-build.ts";

const CHECKOUT = new URL("../../", import.meta.url);
const NODES = [1, 2, 3];
const LEASE_MS = 3_600_000;
const OLD = [LAST_RELEASE.version, LAST_RELEASE.featureLevel] as const;
const NEW = [VERSION, FEATURE_LEVEL] as const;

/** The load's vote is at the Redlock port of node 1. */
function portsOf(cluster: PaxlockCluster, id: number): Ports {
  return { client: cluster.clientPort(id), redlock: cluster.doorPort(1, "redlock") };
}

/** The output of `paxlock status`, which must exit with 0. */
async function status(
  cluster: PaxlockCluster,
  id: number,
  ...options: readonly string[]
): Promise<string> {
  const { code, stdout, stderr } = await runPaxlock([
    "status",
    "--port",
    String(cluster.clientPort(id)),
    ...options,
  ]);
  assert.is(code, 0, stdout + stderr);
  return stdout;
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

function releasesOf({ nodes }: ClusterView): unknown {
  return nodes.map(({ version, featureLevel }) => [version, featureLevel]);
}

suite(
  "upgrade/rolling",
  (test) => {
    test("locks, tokens, users and tenants survive; a mixed cluster serves; the level rises at the end", async () => {
      const root = await releasedBuild(LAST_RELEASE.commit);
      await withPaxlockCluster(
        { root, args: ["--groups", "2"], doors: ["redlock"] },
        async (cluster) => {
          const load = new FeatureLoad(portsOf(cluster, 1));
          try {
            await load.run("before", LAST_RELEASE.featureLevel);
            const expected = await answers(portsOf(cluster, 1), load.queries);
            let token = await passLockAround(cluster, 0n);

            for (const id of NODES) {
              await cluster.node(id).restart(CHECKOUT);
              await cluster.untilWell();
              if (id === 1) {
                // Node 3 is an old node. The status must be complete through it, too.
                assert.match(
                  await status(cluster, 3),
                  `~ mixed cluster: ${NEW[0]} (feature level ${NEW[1]}) on node 1; ${OLD[0]} (feature level ${OLD[1]}) on nodes 2, 3.`,
                );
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
            assert.equal(await answers(portsOf(cluster, 2), load.queries), expected);

            const downgrade = await cluster
              .node(1)
              .restart(root)
              .then(() => "it started", String);
            assert.match(downgrade, `has feature level ${FEATURE_LEVEL}, and this release`);
          } finally {
            load.close();
          }
        },
      );
    });
  },
  { timeoutMs: 240_000, unavailable: unavailable(LAST_RELEASE.commit) },
);
