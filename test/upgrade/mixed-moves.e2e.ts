/**
 * The newest earlier release and this build run in one cluster while slots move under load. Every replica applies each
 * entry and builds each packet itself, so a change without a feature level must leave their states identical.
 */
// runner: slow
// runner: online (installs the packages of an earlier release)
import { cpSync } from "node:fs";
import { basename, join } from "node:path";
import { tsImport } from "tsx/esm/api";
import * as assert from "uvu/assert";
import { fillLocks } from "../../bench/fill.ts";
import { UNLOCK } from "../libraries/support.ts";
import { Crowd, LONG_MS } from "../cluster/moves/moves-crowd.ts";
import { move, taken, textOf, untilSlots } from "../support/moves.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import type { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";
import { handOver } from "./hand-over.ts";
import { LAST_RELEASE, releasedBuild, unavailable } from "./released-build.ts";
import { replay } from "./replay.ts";

const CHECKOUT = new URL("../../", import.meta.url);
/** Node 1 runs this build. Nodes 2 and 3 run the earlier release. */
const [NEW, OLD] = [1, 2];
/** The leaders of groups 0 and 1. Slots move in both directions, so each release sends to each release. */
const LEADERS = [
  [OLD, OLD],
  [NEW, OLD],
  [NEW, NEW],
] as const;
/** A busy machine must not trigger an election. */
const ARGS = ["--groups", "2", "--election-timeout", "2s", "--leader-lease", "2s"];
const HALF = ["SLOTS", "8192-16383"] as const;
/** The number of idle locks, which make a move take several packets. */
const HELD = 10_000;
/** The number of locks whose waiter is still queued when the states are compared. */
const QUEUED = 20;

/** Takes locks like a Redis lock library until `stop` aborts, and leaves other locks to expire. */
async function lockAndUnlock(client: RespClient, name: string, stop: AbortSignal): Promise<void> {
  const sha = textOf(await taken(client, "SCRIPT", "LOAD", UNLOCK));
  for (let round = 0; !stop.aborted; round += 1) {
    const [key, shortMs] = [`${name}:${round}`, 1 + ((round * 337) % 1_000)];
    assert.is(await taken(client, "SET", key, name, "NX", "PX", LONG_MS), "OK");
    await taken(client, "SET", `${key}:expiring`, name, "NX", "PX", shortMs);
    // The waiter is granted the lock when the first lease expires, and never claims it.
    const acquire = ["LOCK.ACQUIRE", `${key}:passed`];
    await taken(client, ...acquire, name, shortMs);
    await taken(client, ...acquire, "next", 20, "WAIT", LONG_MS, "ASYNC", "CLAIM", 20);
    assert.is(await taken(client, "EVALSHA", sha, 1, key, "another owner"), 0);
    assert.is(await taken(client, "EVALSHA", sha, 1, key, name), 1);
    // Either reply is correct, because the lease may have expired.
    if (round % 2 === 0) await taken(client, "EVAL", UNLOCK, 1, `${key}:expiring`, name);
  }
}

/** Moves half of all slots to group 0 and back, while clients of every node lock, wait and unlock. */
async function moveUnderLoad(cluster: PaxlockCluster, name: string): Promise<void> {
  const admin = await cluster.node(NEW).client();
  const ports = cluster.ids.map((id) => cluster.clientPort(id));
  const crowd = await Crowd.start({ locks: 8, workersPerLock: 4, holdMs: 20, ports: () => ports });
  const stop = new AbortController();
  const lockers = Promise.allSettled(
    [...cluster.ids, ...cluster.ids].map(async (id, at) =>
      lockAndUnlock(await cluster.node(id).client(), `${name}:${at}`, stop.signal),
    ),
  );
  try {
    await crowd.turns(2);
    await move(admin, ...HALF, "TO", 0);
    await untilSlots(admin, 16384, 0);
    await crowd.turns(2);
    await move(admin, ...HALF, "TO", 1);
    await untilSlots(admin, 8192, 8192);
    await crowd.turns(2);
  } finally {
    stop.abort();
    crowd.isStopping = true;
  }
  await crowd.stop();
  for (const result of await lockers) if (result.status === "rejected") throw result.reason;
  assert.equal([...crowd.faults, ...crowd.errors].slice(0, 20), []);
}

/** Copies each node's data directory into `scratch`. The node is paused meanwhile, so the copy is a valid crash image. */
async function copyDirectories(cluster: PaxlockCluster, scratch: string): Promise<void> {
  // The owner's files belong to the running process.
  const filter = (path: string): boolean => !basename(path).startsWith("owner");
  for (const id of cluster.ids) {
    await cluster.node(id).freeze();
    try {
      cpSync(cluster.directory(id), join(scratch, String(id)), { recursive: true, filter });
    } finally {
      cluster.node(id).signal("SIGCONT");
    }
  }
}

/** Compares the replicas at the same log indexes. Each directory is replayed by the build that wrote it. */
async function assertSameState(
  cluster: PaxlockCluster,
  oldReplay: typeof replay,
  phase: string,
): Promise<void> {
  const [expected, ...others] = await until("all logs end at the same indexes", async () => {
    await cluster.untilWell();
    return withTemporaryDirectory(async (scratch) => {
      await copyDirectories(cluster, scratch);
      const nodes = [];
      for (const id of cluster.ids) {
        const groups = await (id === NEW ? replay : oldReplay)(join(scratch, String(id)));
        nodes.push(groups.map(({ slot, digest, waiters }) => ({ index: slot, digest, waiters })));
      }
      const ends = new Set(nodes.map((groups) => groups.map(({ index }) => index).join()));
      return ends.size === 1 && nodes;
    });
  });
  assert.is(
    expected?.reduce((sum, { waiters }) => sum + waiters, 0),
    QUEUED,
    phase,
  );
  for (const found of others) assert.equal(found, expected, `${phase}: the replicas differ`);
}

suite(
  "upgrade/mixed-moves",
  (test) => {
    test(`replicas of ${LAST_RELEASE.version} and of this build stay identical while slots move under load, whichever leads`, async () => {
      const root = await releasedBuild(LAST_RELEASE.commit);
      // tsImport adds a query to each URL, so the release takes its sources for a build, and seeks its interpreter there.
      cpSync(new URL("dist/cli/lua.wasm", root), new URL("src/node/lua/lua.wasm", root));
      // The runner starts this file as a bundle, without a loader for TypeScript.
      const old = (await tsImport("./test/upgrade/replay.ts", root.href)) as {
        replay: typeof replay;
      };
      await withPaxlockCluster({ root, args: ARGS }, async (cluster) => {
        await cluster.node(NEW).restart(CHECKOUT);
        await cluster.untilWell();
        await cluster.until("the feature level rises", ({ featureLevel }) =>
          featureLevel === LAST_RELEASE.featureLevel ? null : `it is ${featureLevel}`,
        );
        const client = await cluster.node(OLD).client();
        await fillLocks({ port: cluster.clientPort(OLD), count: HELD, leaseMs: LONG_MS });
        for (let at = 0; at < QUEUED; at += 1) {
          const acquire = ["LOCK.ACQUIRE", `queued:${at}`];
          await taken(client, ...acquire, "holder", LONG_MS);
          await taken(client, ...acquire, "waiter", LONG_MS, "WAIT", LONG_MS, "ASYNC");
        }

        for (const leaders of LEADERS) {
          const phase = `leaders ${leaders.join(" and ")}`;
          await handOver(cluster, leaders);
          await cluster.untilWell();
          await moveUnderLoad(cluster, phase);
          const view = await cluster.view();
          assert.equal(
            view?.groups.map(({ leader }) => leader),
            leaders,
          );
          await until(
            "only the long leases remain",
            async () => (await taken(client, "DBSIZE")) === HELD + QUEUED,
          );
          await assertSameState(cluster, old.replay, phase);
        }
      });
    });
  },
  { timeoutMs: 180_000, unavailable: unavailable(LAST_RELEASE.commit) },
);
