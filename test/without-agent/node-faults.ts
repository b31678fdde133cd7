/** Fails the node that the recipes use, and checks that they keep their locks and acquire new ones. */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { withPrograms, type Driver } from "../sdk/driver.ts";
import { FlakyNetwork } from "../support/flaky-proxy.ts";
import { taken } from "../support/moves.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import { RespClient } from "../support/resp-client.ts";
import { until } from "../support/until.ts";
import { acquire, acquireAtEachNode, LEASE_MS, type Ports, type Programs } from "./programs.ts";

export const FAULTS = ["killed", "frozen", "cut off", "restarted"] as const;
export type Fault = (typeof FAULTS)[number];
export const ROLES = ["leader", "follower"] as const;

/** The fault comes just before the first renewal, when the least time is left. */
const FAULT_AFTER_MS = 2_700;
const ACQUIRE_EVERY_MS = 400;

export interface Testbed {
  readonly cluster: PaxlockCluster;
  readonly network: FlakyNetwork;
  readonly scratch: string;
  readonly ports: Ports;
}

interface Scene {
  readonly fault: Fault;
  readonly role: (typeof ROLES)[number];
  /** The node that fails, which is also its position in the clients' list of Sentinels. */
  readonly victim: number;
}

export async function withTestbed(body: (testbed: Testbed) => Promise<void>): Promise<void> {
  const network = new FlakyNetwork();
  await withPaxlockCluster(
    { network, doors: ["sentinel", "cluster", "http"] },
    async (cluster, scratch) => {
      const ports = {
        main: cluster.ids.map((id) => cluster.clientPort(id)),
        sentinel: cluster.ids.map((id) => cluster.doorPort(id, "sentinel")),
        cluster: cluster.ids.map((id) => cluster.doorPort(id, "cluster")),
      };
      await body({ cluster, network, scratch, ports });
    },
  );
}

async function makeLeader(cluster: PaxlockCluster, id: number): Promise<void> {
  await taken(await cluster.node(id).client(), "PAXOS.PREFER", "NODE", id);
  await cluster.until(`node ${id} leads`, ({ groups }) =>
    groups[0]?.leader === id ? null : "another node leads",
  );
}

/** A Sentinel master that stops is succeeded by the leader. */
async function makeMaster(cluster: PaxlockCluster, id: number): Promise<void> {
  const sentinel = await RespClient.connect({ port: cluster.doorPort(id, "sentinel") });
  await until(`node ${id} is the master`, async () => {
    await makeLeader(cluster, id);
    const address = await sentinel.call("SENTINEL", "get-master-addr-by-name", "mymaster");
    const master = cluster.ids.find(
      (each) => Array.isArray(address) && Number(address[1]) === cluster.clientPort(each),
    );
    if (master !== undefined && master !== id) {
      await cluster.node(master).restart();
      await cluster.untilWell();
    }
    return master === id;
  }).finally(() => sentinel.close());
}

/** Starts acquisitions at a fixed rate for one lease, and waits until all have succeeded. */
export async function keepAcquiring(driver: Driver): Promise<void> {
  const acquisitions = Array.from({ length: LEASE_MS / ACQUIRE_EVERY_MS }, async (_, index) => {
    await sleep(index * ACQUIRE_EVERY_MS);
    for (const { job } of await acquireAtEachNode([driver])) driver.send(`release ${job.name}`);
  });
  await Promise.all(acquisitions);
}

/** The victim is the Sentinel master in both roles, so the programs are connected to it. Cluster clients use every node. */
export async function survive(
  { cluster, network }: Testbed,
  programs: Programs,
  { fault, role, victim }: Scene,
): Promise<void> {
  await makeMaster(cluster, victim);
  const node = cluster.node(victim);
  const survivor = (victim % cluster.ids.length) + 1;
  const observer = await cluster.node(survivor).client();
  return withPrograms(programs, async (drivers) => {
    await Promise.all(drivers.map(async (driver) => (await acquire(driver)).job.end()));
    if (role === "follower") await makeLeader(cluster, survivor);
    const holders = await acquireAtEachNode(drivers);
    const tokens = async () => {
      const found: Record<string, unknown> = {};
      for (const { key } of holders) found[key] = await taken(observer, "LOCK.TOKEN", key);
      return found;
    };
    const [before] = await Promise.all([tokens(), sleep(FAULT_AFTER_MS)]);
    assert.not.ok(Object.values(before).includes(null), JSON.stringify(before));

    const inject = {
      killed: async () => node.kill(),
      frozen: () => node.signal("SIGSTOP"),
      "cut off": () => network.isolate(victim),
      restarted: async () => node.restart(),
    }[fault];
    await Promise.all([inject(), ...drivers.map(keepAcquiring)]);

    // A failover extends leases, so a lock that still exists has not necessarily been renewed.
    for (const { key } of holders) {
      assert.ok(
        Number(await taken(observer, "PTTL", key)) > 3_000,
        `${key} is renewed: ${role} ${fault}`,
      );
    }
    // The requests that the victim still has must not disturb the holders.
    network.healAll();
    if (fault === "frozen") node.signal("SIGCONT");
    if (fault === "killed") await node.restart();
    await cluster.untilWell();
    assert.equal(await tokens(), before);
    for (const { job } of holders) assert.equal(job.seen("ended"), [], job.name);
  });
}
