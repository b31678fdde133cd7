/**
 * Records the data directories of a cluster that a released commit ran until `kill -9`.
 *
 *     node --import tsx test/upgrade/record-cluster.ts COMMIT NAME SCENE [OPTION...]
 *
 * The options are passed to the nodes. The load runs twice with a pause, so that each feature is both in a checkpoint
 * and in the log after it. The nodes are killed one at a time, so their logs differ in length.
 *
 * | scene | the log also has |
 * |---|---|
 * | `replaced` | the removal of node 3 after node 4 has joined, placement (from level 6), and an unfinished slot move (from level 3) |
 * | `grown` | the same without the removal, so that a node hosts only some groups |
 * | `absent` | an unfinished slot move. Node 3 never starts, so the cluster stays below the level of its release |
 */
import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { gzipSync } from "node:zlib";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { beginMove, taken, textOf } from "../support/moves.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withUnstartedCluster } from "../support/paxlock-cluster.ts";
import type { RespClient } from "../support/resp-client.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";
import { answers, churn, FeatureLoad, portsOf } from "./feature-load.ts";
import type { ReportedLock } from "./lock-report.ts";
import { reportLocks } from "./lock-report.ts";
import type { RecordedCluster } from "./recorded-clusters.ts";
import { CLUSTERS } from "./recorded-clusters.ts";
import { releasedBuild } from "./released-build.ts";
import { stallingEnvironment } from "./stall-checkpoints.ts";

/** Long enough for an idle node to write a checkpoint, and for a new cluster to reach its level. */
const PAUSE_MS = 7_000;
const LEASE_MS = 3_600_000;
/** Nodes that start from the recording dial the recorded addresses, where no other test may listen. */
const PEER_HOST = "127.113.0.1";
/** The owners in `FeatureLoad` whose requests end with their connections. */
const CONNECTED_WAITERS = ["waiter", "reader"];

const [commit = "", name = "", scene = "", ...options] = process.argv.slice(2);
if (!["replaced", "grown", "absent"].includes(scene))
  throw new Error("usage: record-cluster.ts COMMIT NAME replaced|grown|absent [OPTION...]");
const root = await releasedBuild(commit);
// A released build has no `tsx`, so its nodes cannot run from the sources.
process.env["PAXLOCK_TEST_BUILT"] = "1";

/** Hashes with a TTL draw tokens only from level 7, so a replay with the wrong rules changes the tokens after them. */
async function takeLocks(client: RespClient, prefix: string): Promise<void> {
  for (let number = 0; number < 12; number += 1) {
    const key = `${prefix}:${number}`;
    await taken(client, "HSET", `${key}:hash`, "owner", 1);
    await taken(client, "PEXPIRE", `${key}:hash`, LEASE_MS);
    await taken(client, "SET", `${key}:string`, "owner", "NX", "PX", LEASE_MS);
    await taken(client, "LOCK.ACQUIRE", key, "holder", LEASE_MS);
    for (const owner of ["first", "second"].slice(0, number % 3))
      await taken(client, "LOCK.ACQUIRE", key, owner, LEASE_MS, "WAIT", LEASE_MS, "ASYNC");
  }
}

async function addNode(cluster: PaxlockCluster, client: RespClient): Promise<void> {
  await cluster.startJoining(4, [1, 2, 3]);
  await taken(client, "PAXOS.ADDNODE", 4, cluster.peerAddress(4));
  await cluster.until("node 4 votes", ({ groups }) =>
    groups.some(({ members }) => members.some(({ node, voter }) => node === 4 && voter))
      ? null
      : "it does not",
  );
}

async function removeNode(cluster: PaxlockCluster, client: RespClient): Promise<void> {
  let reply = "";
  await until(
    () => `node 3 is removed: ${reply}`,
    async () => /^OK|is no member/.test((reply = textOf(await client.call("PAXOS.REMOVENODE", 3)))),
  );
  await cluster.node(3).destroy();
}

function withoutSessions(locks: readonly ReportedLock[]): readonly ReportedLock[] {
  return locks
    .filter(({ key }) => !key.endsWith(":bound"))
    .map((lock) => ({
      ...lock,
      waiters: lock.waiters.filter((one) => !CONNECTED_WAITERS.includes(one)),
    }));
}

async function record(cluster: PaxlockCluster, scratch: string, stall: string): Promise<void> {
  const absent = scene === "absent" ? [3] : [];
  await cluster.start([1, 2, 3].filter((id) => !absent.includes(id)));
  await sleep(PAUSE_MS);
  const load = new FeatureLoad(portsOf(cluster, 1));
  const client = await load.connect();
  await takeLocks(client, "early");
  const featureLevel = present((await cluster.status(1))?.groups[0], "node 1 replies").featureLevel;
  await load.run("stored", featureLevel);
  await sleep(PAUSE_MS);

  const workers = ["a", "b"].map(async (owner) => churn(await load.connect(), owner));
  if (scene === "replaced") await addNode(cluster, client);
  await load.run("logged", featureLevel);
  if (scene === "replaced") {
    writeFileSync(stall, "");
    await removeNode(cluster, client);
  }
  if (scene !== "absent" && featureLevel >= 6) await taken(client, "PAXOS.REPLICAS", 3);
  if (scene === "grown") await addNode(cluster, client);
  await takeLocks(client, "middle");
  const nodes = scene === "absent" ? [2, 1] : scene === "grown" ? [3, 2, 4, 1] : [2, 4, 1];
  const killed = nodes.map((id) => cluster.node(id));
  if (scene !== "absent") await killed.shift()?.kill();
  await takeLocks(client, "late");
  const acknowledged = withoutSessions(await reportLocks(client));
  if (featureLevel >= 3) await beginMove(client, "SLOTS", "0-8191", "TO", 2);
  for (const node of killed) {
    // The other nodes accept entries that this one never sees.
    await node.kill();
    await sleep(40);
  }
  load.close();
  await Promise.all(workers);

  mkdirSync(CLUSTERS, { recursive: true });
  execFileSync("tar", [
    // The owner's files name a process and a socket of this machine.
    ...["--owner=0", "--group=0", "--numeric-owner", "--exclude=owner*"],
    ...["-czf", join(CLUSTERS, `${name}.tar.gz`), "-C", scratch],
    ...nodes.map((id) => basename(cluster.directory(id))),
  ]);

  rmSync(stall, { force: true });
  await Promise.all(nodes.map(async (id) => cluster.node(id).restart()));
  const restarted = await cluster.node(1).client();
  let locks: readonly ReportedLock[] = [];
  await until("the sessions have ended", async () => {
    locks = await reportLocks(restarted);
    return JSON.stringify(locks) === JSON.stringify(acknowledged);
  }).catch(() => assert.equal(locks, acknowledged));
  const { queries } = load;
  const replies = await answers(portsOf(cluster, 1), queries);
  const found: RecordedCluster = {
    name,
    commit,
    featureLevel,
    nodes,
    absent,
    locks,
    queries,
    replies,
  };
  writeFileSync(join(CLUSTERS, `${name}.found.json.gz`), gzipSync(JSON.stringify(found)));
  console.log(`${name}: level ${featureLevel}, ${locks.length} locks`);
}

await withTemporaryDirectory(async (signals) => {
  const stall = join(signals, "stall");
  const [args, env] = [["--groups", "2", ...options], stallingEnvironment(stall)];
  await withUnstartedCluster(
    { root, args, env, peerHost: PEER_HOST, doors: ["redlock"] },
    async (cluster, scratch) => record(cluster, scratch, stall),
  );
});
