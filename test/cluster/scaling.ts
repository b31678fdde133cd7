/**
 * Grows a cluster from three nodes to six and shrinks it again, under load, and kills a leader in each direction. The
 * operator only adds and removes nodes; the balancer does the rest.
 */
import * as assert from "uvu/assert";
import { fieldsOf, groupsOf, movesOf, taken } from "../support/moves.ts";
import {
  withPaxlockCluster,
  type ClusterOptions,
  type PaxlockCluster,
} from "../support/paxlock-cluster.ts";
import { RespClient } from "../support/resp-client.ts";
import { RespError, type RespValue } from "../support/resp3-reader.ts";
import { until } from "../support/until.ts";
import { Crowd, LONG_MS } from "./moves/moves-crowd.ts";

/** Clients that run during the whole test. */
export interface Load {
  /** Waits until the clients have acquired more locks. */
  progress(): Promise<void>;
  /** Stops the clients. Returns the faults that they have seen. */
  stop(): Promise<readonly string[]>;
}

export interface Login {
  readonly username: string;
  readonly password: string;
}

/** Returns the environment for a client program. `LOGIN` is the part of a URL that precedes the host. */
export function environmentWith(login?: Login): NodeJS.ProcessEnv {
  return {
    ...process.env,
    LOGIN: login === undefined ? "" : `${login.username}:${login.password}@`,
  };
}

/** This node is never killed or removed, so its sessions must keep their locks. */
export const STABLE_NODE = 3;

export const FIRST_NODES = [1, 2, 3];
export const NEW_NODES = [4, 5, 6];
const HELD_LOCKS = 4_000;
const BOUND_LOCKS = 20;

/** Acquires locks and returns the commands that check their tokens. */
export async function hold(
  client: RespClient,
  prefix: string,
  count: number,
  ...lease: readonly (string | number)[]
): Promise<string[][]> {
  const keys = Array.from({ length: count }, (_, index) => `${prefix}:${index}`);
  const grants = await client.pipeline(
    keys.map((key) => ["LOCK.ACQUIRE", key, "keeper", ...lease]),
  );
  return keys.map((key, index) => ["LOCK.CHECK", key, String((grants[index] as RespValue[])[0])]);
}

export async function assertHeld(client: RespClient, checks: readonly string[][]): Promise<void> {
  const replies = await until("all locks are checked", async () => {
    const found = await client.pipeline(checks);
    return found.some((reply) => reply instanceof RespError) ? null : found;
  });
  assert.equal(
    checks.filter((_, index) => replies[index] !== 1).slice(0, 10),
    [],
    "locks were lost",
  );
}

async function untilBalanced(cluster: PaxlockCluster, admin: RespClient): Promise<void> {
  await until("the balancer is done", async () => {
    return fieldsOf(await taken(admin, "PAXOS.BALANCE"))["state"] === "balanced";
  });
  await cluster.until(
    "all groups run on their hosts",
    ({ changes, problems }) => changes[0] ?? problems[0] ?? null,
  );
}

/** Kills the leader of a group, or another member if the leader is the stable node, and starts it again. */
export async function crash(cluster: PaxlockCluster, group: number): Promise<void> {
  const { groups } = await cluster.until("the group has a leader", (view) =>
    view.groups[group]?.leader ? null : "no leader",
  );
  const leader = groups[group]?.leader ?? 0;
  const victim = cluster.node(leader === STABLE_NODE ? 1 : leader);
  await victim.kill();
  await victim.restart();
}

export async function grow(cluster: PaxlockCluster, admin: RespClient): Promise<void> {
  await Promise.all(NEW_NODES.map(async (id) => cluster.startJoining(id, FIRST_NODES)));
  for (const id of NEW_NODES) await taken(admin, "PAXOS.ADDNODE", id, cluster.peerAddress(id));
  await until("a move has begun", async () => (await movesOf(admin)).length > 0);
  await crash(cluster, 0);
  await until("group 0 is empty", async () => (await groupsOf(admin))[0]?.slots === 0);
  await untilBalanced(cluster, admin);
}

async function shrink(cluster: PaxlockCluster, admin: RespClient): Promise<void> {
  for (const id of NEW_NODES.toReversed()) {
    const removing = await RespClient.connect({
      port: cluster.clientPort(STABLE_NODE),
      timeoutMs: LONG_MS,
    });
    // A leader's crash may leave the result open, so the command is repeated until the node is gone.
    const removed = until(`node ${id} is removed`, async () => {
      await removing.call("PAXOS.REMOVENODE", id);
      const status = await cluster.status(STABLE_NODE);
      return status?.nodes.some(({ node }) => node === id) === false;
    });
    const groups = (await cluster.status(STABLE_NODE))?.groups ?? [];
    const leaving = groups.findLast(({ leader }) => NEW_NODES.includes(leader) && leader !== id);
    const isFirst = id === NEW_NODES.at(-1);
    await Promise.all([removed, isFirst ? crash(cluster, leaving?.group ?? 0) : null]);
    removing.close();
    await cluster.node(id).destroy();
  }
  await untilBalanced(cluster, admin);
}

/** Returns the fraction of all keys that each node hosts. */
async function hostedShares(cluster: PaxlockCluster, ids: readonly number[]): Promise<number[]> {
  return Promise.all(
    ids.map(async (id) => {
      const info = String(await (await cluster.node(id).client()).call("INFO", "paxlock"));
      return Number(/hosted_keys:(\d+)/.exec(info)?.[1]) / HELD_LOCKS;
    }),
  );
}

export const GROWING: ClusterOptions = {
  args: ["--replicas", "3", "--balance-interval", "500"],
  doors: ["redlock"],
};

/**
 * Runs `body` with a function that waits until all clients have acquired more locks. Then stops the clients and checks
 * what they saw.
 */
export async function underLoad(
  crowd: Crowd,
  loads: readonly Load[],
  body: (progress: () => Promise<unknown>) => Promise<void>,
): Promise<void> {
  let faults: readonly string[];
  try {
    await body(async () =>
      Promise.all([crowd.turns(2), ...loads.map(async (load) => load.progress())]),
    );
  } finally {
    crowd.isStopping = true;
    faults = (await Promise.all(loads.map(async (load) => load.stop()))).flat();
  }
  await crowd.stop();
  const lasting = crowd.errors.filter((text) => !/^(TRYAGAIN|CLUSTERDOWN|UNKNOWN) /.test(text));
  assert.equal([...crowd.faults, ...faults, ...lasting].slice(0, 20), []);
}

/** Waits until the locks that {@link hold} acquired are released. `checks` is its result. */
export async function untilReleased(
  client: RespClient,
  checks: readonly string[][],
): Promise<void> {
  await until("bound locks end with their session", async () =>
    (await client.pipeline(checks.map(([, key = ""]) => ["EXISTS", key]))).every(
      (reply) => reply === 0,
    ),
  );
}

export async function scaleOutAndIn(
  startLoads: (cluster: PaxlockCluster, scratch: string) => readonly Load[],
): Promise<void> {
  await withPaxlockCluster(GROWING, async (cluster, scratch) => {
    const ports = FIRST_NODES.map((id) => cluster.clientPort(id));
    const [admin, session] = [
      await cluster.node(STABLE_NODE).client(),
      await cluster.node(STABLE_NODE).client(),
    ];
    const checks = [
      ...(await hold(admin, "held", HELD_LOCKS, 2 * LONG_MS)),
      ...(await hold(session, "bound", BOUND_LOCKS, 0, "BIND")),
    ];
    const crowd = await Crowd.start({
      ...{ locks: 12, workersPerLock: 4, holdMs: 150 },
      ports: (manner) => (manner === "bound" ? [cluster.clientPort(STABLE_NODE)] : ports),
    });
    await underLoad(crowd, startLoads(cluster, scratch), async (progress) => {
      const verify = async (): Promise<void> => {
        await progress();
        await assertHeld(admin, checks);
      };
      await verify();
      await grow(cluster, admin);
      await verify();
      const shares = await hostedShares(cluster, cluster.ids);
      assert.ok(
        shares.every((share) => share > 0.35 && share < 0.65),
        `shares of the keys: ${shares.join(", ")}`,
      );
      await shrink(cluster, admin);
      await verify();
      assert.ok((await hostedShares(cluster, FIRST_NODES)).every((share) => share >= 1));
    });
    session.close();
    await untilReleased(admin, checks.slice(HELD_LOCKS));
  });
}
