/** Grows a cluster from three nodes to six and removes one again, while the recipes for the Cluster port use it. */
import { Redis } from "ioredis";
import * as assert from "uvu/assert";
import { FIRST_NODES, NEW_NODES } from "../cluster/scaling.ts";
import { withPrograms, type Driver } from "../sdk/driver.ts";
import { groupsOf, taken } from "../support/moves.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import { untilWith } from "../support/until.ts";
import { acquireAtEachNode, type Build } from "./programs.ts";
import { Workload } from "./workload.ts";

const NODES = FIRST_NODES.length + NEW_NODES.length;
const until = untilWith({ everyMs: 500 });

async function untilNewNodesAreUsed(
  cluster: PaxlockCluster,
  drivers: readonly Driver[],
): Promise<void> {
  for (const id of NEW_NODES) {
    const client = await cluster.node(id).client();
    await until(`every program unlocks at node ${id}`, async () => {
      const holders = await acquireAtEachNode(drivers, NODES);
      await Promise.all(holders.map(async ({ job }) => job.end()));
      const list = (await client.call("CLIENT", "LIST")) as string;
      const libraries = [...list.matchAll(/cmd=(?:eval|incr|del).* lib-name=(\S*)/g)];
      return new Set(libraries.map(([, name]) => name)).size === drivers.length;
    });
  }
}

async function play(
  cluster: PaxlockCluster,
  drivers: readonly Driver[],
  observer: Redis,
): Promise<void> {
  const admin = await cluster.node(1).client();
  const holders = await acquireAtEachNode(drivers, NODES);
  const tokens = async () =>
    Promise.all(holders.map(async ({ key }) => taken(admin, "LOCK.TOKEN", key)));
  const before = await tokens();
  assert.not.ok(before.includes(null));
  const problems = await new Workload(drivers, observer).duringPlannedWork(async () => {
    for (const id of NEW_NODES) await taken(admin, "PAXOS.ADDNODE", id, cluster.peerAddress(id));
    await until("group 0 is empty", async () => (await groupsOf(admin))[0]?.slots === 0);
    await untilNewNodesAreUsed(cluster, drivers);
    const remover = observer.duplicate();
    await remover.call("PAXOS.REMOVENODE", NODES).finally(() => remover.disconnect());
  });
  assert.equal(problems, []);
  assert.equal(await tokens(), before);
  for (const { job } of holders) assert.is(await job.end(), "released");
}

/** The programs must find the new nodes and keep their locks. No call may fail or run twice. */
export async function surviveGrowth(build: Build, ...more: readonly string[]): Promise<void> {
  const args = ["--replicas", "3", "--balance-interval", "1000", ...more];
  await withPaxlockCluster({ doors: ["cluster"], args }, async (cluster, scratch) => {
    const ports = FIRST_NODES.map((id) => cluster.doorPort(id, "cluster"));
    const programs = await build(scratch, { main: [], sentinel: [], cluster: ports });
    await Promise.all(NEW_NODES.map(async (id) => cluster.startJoining(id, FIRST_NODES)));
    const observer = new Redis(cluster.clientPort(1), "127.0.0.1");
    await withPrograms(programs, async (drivers) => play(cluster, drivers, observer)).finally(() =>
      observer.disconnect(),
    );
  });
}
