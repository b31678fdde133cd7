/**
 * Grows a cluster from three nodes to six and splits it, under load on both sides. Nodes are killed while the split is
 * prepared, at its point of no return and afterwards.
 */
import { mkdir } from "node:fs/promises";
import * as assert from "uvu/assert";
import type { Client } from "../../../src/client/client.ts";
import { ManagedProcess } from "../../support/managed-process.ts";
import { taken } from "../../support/moves.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../../support/paxlock-cluster.ts";
import { paxlockCommand, runPaxlock } from "../../support/paxlock-process.ts";
import { ReleasingClient } from "../../support/releasing-client.ts";
import type { RespClient } from "../../support/resp-client.ts";
import { RespError } from "../../support/resp3-reader.ts";
import { until } from "../../support/until.ts";
import { Crowd, LONG_MS } from "../moves/moves-crowd.ts";
import type { Load, Login } from "../scaling.ts";
import {
  assertHeld,
  FIRST_NODES,
  grow,
  GROWING,
  hold,
  NEW_NODES,
  STABLE_NODE,
  underLoad,
  untilReleased,
} from "../scaling.ts";

export interface Side {
  readonly nodes: readonly number[];
  /** This node is never killed, so its sessions must keep their locks. */
  readonly stableNode: number;
  /** Undefined for the side that has the default databases. */
  readonly login: Login | undefined;
  /** An empty directory. */
  readonly scratch: string;
}

type StartLoads = (cluster: PaxlockCluster, side: Side) => readonly Load[];

const LOGIN: Login = { username: "shop", password: "secret" };
const SPLIT = ["split", "--nodes", NEW_NODES.join(), "--tenants", "orders"];
const HELD_LOCKS = 1_000;
const BOUND_LOCKS = 20;

async function connect(cluster: PaxlockCluster, node: number, login?: Login): Promise<RespClient> {
  const client = await cluster.node(node).client();
  if (login !== undefined) await taken(client, "AUTH", login.username, login.password);
  return client;
}

/** Runs `body` while the clients of one side work. `verify` checks that they progress and that no lock is lost. */
async function withClients(
  cluster: PaxlockCluster,
  {
    side,
    startLoads,
    held,
  }: { readonly side: Side; readonly startLoads: StartLoads; readonly held: readonly string[][] },
  body: (verify: () => Promise<void>) => Promise<void>,
): Promise<void> {
  const { nodes, stableNode, login } = side;
  await mkdir(side.scratch);
  const checker = await connect(cluster, stableNode, login);
  const session = await connect(cluster, stableNode, login);
  const bound = await hold(session, "bound", BOUND_LOCKS, 0, "BIND");
  const crowd = await Crowd.start({
    ...{ locks: 6, workersPerLock: 4, holdMs: 150 },
    ...(login && { login: [login.username, login.password] }),
    ports: (manner) =>
      (manner === "bound" ? [stableNode] : nodes).map((id) => cluster.clientPort(id)),
  });
  await underLoad(crowd, startLoads(cluster, side), async (progress) =>
    body(async () => {
      await progress();
      await assertHeld(checker, [...held, ...bound]);
    }),
  );
  session.close();
  await untilReleased(checker, bound);
}

/**
 * Runs `body`, which splits the cluster, while one `paxlock/client` holds a lock and another waits for it. Both list
 * the nodes of both sides, starting with the wrong one.
 */
async function withMisdirectedClients(
  cluster: PaxlockCluster,
  { nodes, login }: Side,
  body: () => Promise<void>,
): Promise<void> {
  const others = [...FIRST_NODES, ...NEW_NODES].filter((id) => !nodes.includes(id));
  const addresses = [...others, ...nodes].map((id) => `127.0.0.1:${cluster.clientPort(id)}`);
  const open = (): Client => new ReleasingClient({ addresses, ...login, requestTimeoutMs: 60_000 });
  const [holder, waiter, latecomer] = [open(), open(), open()];
  try {
    const lock = await holder.acquire("misdirected", { ttlMs: 2 * LONG_MS });
    const waiting = waiter.acquire("misdirected", { ttlMs: LONG_MS, waitMs: Infinity });
    waiting.catch(() => undefined);
    await until(
      "the request is queued",
      async () => (await holder.queue("misdirected")).length === 1,
    );

    await body();

    assert.ok(await latecomer.check("misdirected", lock.token));
    lock.throwIfLost();
    await lock.release();
    assert.ok((await waiting).token > lock.token);
  } finally {
    await Promise.all([holder, waiter, latecomer].map(async (client) => client.close()));
  }
}

async function restart(cluster: PaxlockCluster, id: number): Promise<void> {
  await cluster.node(id).kill();
  await cluster.node(id).restart();
}

/** Splits the cluster while node 5 is down and `stray`, a client of the tenant, uses a staying node. */
async function split(cluster: PaxlockCluster, stray: RespClient): Promise<void> {
  const at = (id: number): string[] => ["--address", `127.0.0.1:${cluster.clientPort(id)}`];
  const listed = new RegExp(`^  ${STABLE_NODE} +127\\.0\\.0\\.1:\\d+ +shop +stray$`, "m");
  const dryRun = await runPaxlock([...SPLIT, "--dry-run", ...at(1)]);
  assert.match(
    dryRun.stdout,
    /^The split is possible: nodes 4-6 with tenant orders would leave\.\n/,
    dryRun.stderr,
  );
  assert.match(dryRun.stdout, listed);
  await taken(
    await connect(cluster, 2),
    "PAXOS.SPLIT",
    "START",
    "NODES",
    ...NEW_NODES,
    "TENANTS",
    "orders",
  );
  const cancelled = await runPaxlock(["split", "--cancel", ...at(5)]);
  assert.is(cancelled.stdout, "The split is cancelled.\n", cancelled.stderr);

  const first = new ManagedProcess(paxlockCommand([...SPLIT, ...at(4), ...at(6)]));
  await first.until(() => (first.stdout === "" ? null : true));
  await restart(cluster, 4);
  await first.until(() => (listed.test(first.stdout) ? true : null), 120_000);
  assert.is((await first.end("SIGINT")).code, 130);
  // The status omits the split while group 0 has no leader.
  await until("the status shows the split", async () => {
    const { stdout } = await runPaxlock(["status", ...at(2)]);
    return stdout.includes("~ under way: split of nodes 4-6 with tenant orders: ");
  });

  await cluster.node(5).kill();
  const second = await runPaxlock([...SPLIT, "--force", ...at(STABLE_NODE)], { limitMs: 120_000 });
  assert.is(second.code, 0, second.stderr);
  assert.match(second.stderr, /^Plan:\n( {2}.*\n)+$/);
  assert.match(second.stdout, "The split is complete. This node is in cluster paxlock.\n");
  assert.is(await stray.call("PING").catch(() => "closed"), "closed");
  await Promise.all([cluster.node(5).restart(), restart(cluster, 1)]);
}

async function assertApart(cluster: PaxlockCluster): Promise<void> {
  for (const [name, nodes] of [
    ["paxlock", FIRST_NODES],
    ["paxlock-split1", NEW_NODES],
  ] as const) {
    await until(`cluster ${name} is well`, async () => {
      const view = await cluster.view(nodes);
      const isWell = view?.cluster === name && view.problems.length === 0;
      return isWell && view.nodes.map(({ node }) => node).join() === nodes.join() ? true : null;
    });
  }
  const { stdout } = await runPaxlock(["status", "--port", String(cluster.clientPort(6))]);
  assert.match(stdout, "other cluster paxlock: nodes 1-3 with the default databases, at ");
  const rejections = [
    [await (await connect(cluster, 1)).call("AUTH", LOGIN.username, LOGIN.password), NEW_NODES],
    [await (await connect(cluster, 2)).call("TENANT", "SET", "orders"), NEW_NODES],
    [await (await connect(cluster, 2)).call("TENANT", "GET", "orders"), NEW_NODES],
    [await (await connect(cluster, 5)).call("SET", "held:0", "intruder"), FIRST_NODES],
  ] as const;
  for (const [reply, nodes] of rejections) {
    const addresses = nodes.map((id) => `127.0.0.1:${cluster.clientPort(id)}`).join();
    assert.match(
      reply instanceof RespError ? reply.message : String(reply),
      new RegExp(`^WRONGCLUSTER .*; connect to ${addresses}$`),
    );
  }
}

export async function scaleOutAndSplit(startLoads: StartLoads): Promise<void> {
  await withPaxlockCluster(GROWING, async (cluster, scratch) => {
    const staying = {
      nodes: FIRST_NODES,
      stableNode: STABLE_NODE,
      login: undefined,
      scratch: `${scratch}/staying`,
    };
    const leaving = {
      nodes: NEW_NODES,
      stableNode: 6,
      login: LOGIN,
      scratch: `${scratch}/leaving`,
    };
    const admin = await connect(cluster, STABLE_NODE);
    await taken(admin, "TENANT", "SET", "orders");
    await taken(
      admin,
      "ACL",
      "SETUSER",
      "shop",
      "on",
      `>${LOGIN.password}`,
      "~*",
      "&*",
      "+@all",
      "tenant=orders",
    );
    const stray = await connect(cluster, STABLE_NODE, LOGIN);
    await taken(stray, "CLIENT", "SETNAME", "stray");
    const held = await hold(admin, "held", HELD_LOCKS, 2 * LONG_MS);
    const tenantHeld = await hold(stray, "held", HELD_LOCKS, 2 * LONG_MS);

    await withClients(cluster, { side: staying, startLoads, held }, async (verifyStaying) => {
      await grow(cluster, admin);
      await withClients(
        cluster,
        { side: leaving, startLoads, held: tenantHeld },
        async (verifyLeaving) => {
          const strayBound = await hold(stray, "stray", BOUND_LOCKS, 0, "BIND");
          await Promise.all([verifyStaying(), verifyLeaving()]);
          await withMisdirectedClients(cluster, staying, async () =>
            withMisdirectedClients(cluster, leaving, async () => {
              await split(cluster, stray);
              await assertApart(cluster);
            }),
          );
          await restart(cluster, 4);
          await Promise.all([verifyStaying(), verifyLeaving()]);
          await untilReleased(await connect(cluster, 5, LOGIN), strayBound);
        },
      );
    });
  });
}
