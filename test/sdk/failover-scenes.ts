/** The scenes of the conformance test in which a node fails while every kind of lock is held and awaited. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import type { Client } from "../../src/client/index.ts";
import { withAgent } from "../support/agent-process.ts";
import { addManualTenant, TENANT_LOGIN } from "../support/manual-tenant.ts";
import { taken } from "../support/moves.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import type { Paxlock } from "../support/paxlock-process.ts";
import type { RespClient } from "../support/resp-client.ts";
import type { Test } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { until } from "../support/until.ts";
import { Authority } from "../transport/certificates.ts";
import type { Driver, DriverClient, Job } from "./driver.ts";
import { EXCLUSIVE, kindsOf, ofKind, secondKey, type Kind } from "./kinds.ts";
import { LEASE_MS, takeTurns, untilQueued, urlOf, WAIT_MS, withDrivers } from "./stage.ts";

interface Load {
  readonly kindsOf: (driver: Driver) => readonly Kind[];
  readonly leaseMs: number;
  /** How long a waiter has to reach the next node after its own has stopped. */
  readonly grace: string;
}

const EXCLUSIVE_LOCKS: Load = { kindsOf: () => [EXCLUSIVE], leaseMs: LEASE_MS.faults, grace: "3s" };
const ALL_KINDS: Load = { kindsOf, leaseMs: LEASE_MS.manual, grace: "3s" };

interface Cast {
  readonly load: Load;
  readonly drivers: readonly Driver[];
  /** The URLs that the drivers use. */
  readonly urls: readonly string[];
  readonly observer: Client;
  /** A connection for tickets. */
  readonly connection: RespClient;
}

interface Queue {
  readonly key: string;
  readonly kind: Kind;
  /** The holder, and then the waiters. */
  readonly jobs: readonly Job[];
  /** The observer of an election. */
  readonly watcher: Job | null;
}

/** The first client holds the lock. All wait for an exclusive lock, and the second waits for the other kinds. */
async function queueUp(
  { observer, connection }: Cast,
  key: string,
  kind: Kind,
  clients: readonly DriverClient[],
): Promise<Queue> {
  const [own, next, third] = clients;
  assert.ok(own && next && third);
  const { shared, priority, candidate, reentrant } = kind.terms;
  const jobs = [ofKind(own, kind)(key)];
  const token = await jobs[0]?.token();
  let queued = 0;
  const wait = async (job: Job): Promise<void> => {
    jobs.push(job);
    await untilQueued(observer, key, (queued += 1));
  };
  // A ticket needs no connection, so it overtakes any waiter that loses its position.
  const takeTicket = async (): Promise<void> => {
    const { permits, limit } = kind.rivalMode ?? {};
    const mode = permits && limit ? ["PERMITS", permits, "OF", limit] : [];
    const ticket = ["ASYNC", "CLAIM", LEASE_MS.long];
    await taken(connection, "LOCK.ACQUIRE", key, "last", LEASE_MS.long, ...mode, ...ticket);
    queued += 1;
  };
  if (priority) {
    assert.is(await own.enablePriorities(key).until("ended"), "done", key);
    await takeTicket();
  }
  if (shared) await wait(own(key, WAIT_MS));
  for (const client of kind === EXCLUSIVE ? clients : [reentrant ? own : next])
    await wait(ofKind(client, kind)(key, WAIT_MS));
  if (!priority) await takeTicket();
  const watcher = candidate === undefined ? null : third.observe(key);
  if (watcher) assert.is(await watcher.until("leader"), `${candidate} ${token} ${kind.terms.data}`);
  return { key, kind, jobs, watcher };
}

async function serve({ observer }: Cast, { key, kind, jobs, watcher }: Queue): Promise<void> {
  const tokens = (await jobs[0]?.tokens()) ?? [];
  assert.is(tokens.length, kind.hasTwoKeys ? 2 : 1, key);
  for (const [index, token] of tokens.entries())
    assert.ok(await observer.check(index === 0 ? key : secondKey(key), token), key);
  await takeTurns(jobs);
  const last = (await observer.info(key))?.holders[0];
  assert.is(last?.owner, "last", key);
  assert.equal(await observer.queue(key), [], key);
  assert.is(await observer.info(secondKey(key)), null, key);
  if (watcher === null) return;
  await until(
    `${key} has a new leader`,
    () => watcher.seen("leader").at(-1)?.startsWith("last ") ?? null,
  );
  // An observer may skip the short term of the waiter.
  const skippable = String(await jobs[1]?.token());
  const seen = watcher.seen("leader").map((line) => line.split(" ")[1]);
  assert.equal(
    seen.filter((token) => token !== skippable),
    [tokens[0], last?.token].map(String),
    key,
  );
}

/**
 * Each language holds and awaits the locks. Holds and queue positions must outlast the fault by a full lease,
 * and holders must still learn of a revocation or break without a renewal.
 */
async function survives(cast: Cast, fault: () => unknown): Promise<void> {
  const { load, drivers, urls, observer } = cast;
  const clients = drivers.map((driver) => driver.client(load.leaseMs, urls));
  const queues = await Promise.all(
    drivers.map(async (driver, index) => {
      const rotated = [...clients.slice(index), ...clients.slice(0, index)];
      const own: Queue[] = [];
      for (const kind of load.kindsOf(driver))
        own.push(await queueUp(cast, `${driver.language}-${kind.name}`, kind, rotated));
      return own;
    }),
  );
  const listeners = await Promise.all(
    clients.map(async (acquire, index) => {
      const key = `listener-${index}`;
      const job = acquire(key, WAIT_MS, { ttl: LEASE_MS.long });
      return { key, job, token: await job.token() };
    }),
  );
  const orders = async () =>
    Promise.all(
      queues
        .flat()
        .map(async ({ key }) => [key, ...(await observer.queue(key)).map(({ owner }) => owner)]),
    );
  const before = await orders();

  await fault();
  await sleep(load.leaseMs);

  assert.equal(await orders(), before);
  for (const { key, job, token } of listeners) {
    assert.equal(job.seen("notified"), [], job.name);
    await observer.revoke(key, { token });
    await job.until("revoked");
    await observer.break(key, { token });
    await job.until("notified");
  }
  await Promise.all(
    queues.map(async (own) => {
      for (const queue of own) await serve(cast, queue);
    }),
  );
}

/** `fault` receives the nodes in the order in which the clients try them. The first is the leader. */
async function survivesDirectly(
  load: Load,
  fault: (nodes: readonly Paxlock[], cluster: PaxlockCluster) => unknown,
): Promise<void> {
  await withPaxlockCluster({ args: ["--session-grace", load.grace] }, async (cluster) => {
    const leader = await cluster.leader();
    const ids = [leader, ...cluster.ids.filter((id) => id !== leader)];
    const nodes = ids.map((id) => cluster.node(id));
    const urls = nodes.map(({ port }) => urlOf(port));
    const connection = await cluster.node(leader).client();
    await withDrivers(urls.toReversed(), async (drivers, observer) =>
      survives({ load, drivers, urls, observer, connection }, () => fault(nodes, cluster)),
    );
  });
}

/**
 * The clients know only the URL of an agent, without TLS or a login. The agent logs in as the manual's tenant, and is
 * given only the leader's address, so it must have learnt the others. `fault` receives the node that the agent uses.
 */
async function survivesBehindAgent(fault: (node: Paxlock) => unknown): Promise<void> {
  await withTemporaryDirectory(async (directory) => {
    const tls = await (await Authority.create(directory, "ours")).sign("node");
    const password = join(directory, "password");
    writeFileSync(password, TENANT_LOGIN.LOCK_PASSWORD, { mode: 0o600 });
    await withPaxlockCluster(
      { tls, args: ["--session-grace", ALL_KINDS.grace] },
      async (cluster) => {
        await addManualTenant(cluster);
        const leader = cluster.node(await cluster.leader());
        const connection = await leader.client();
        await taken(connection, "AUTH", TENANT_LOGIN.LOCK_USER, TENANT_LOGIN.LOCK_PASSWORD);
        const args = [
          ...["--follow-nodes", "--nodes-file", join(directory, "nodes")],
          ...["--tls-ca-cert-file", tls.ca, "--tls-cert-file", tls.cert, "--tls-key-file", tls.key],
          ...["--user", TENANT_LOGIN.LOCK_USER, "--requirepass-file", password],
        ];
        await withAgent({ nodes: [`rediss://127.0.0.1:${leader.port}`], args }, async (agent) => {
          await agent.until(() => /the cluster's nodes are [^,"]+,[^,"]+,/.exec(agent.stdout));
          const urls = [urlOf(agent.port)];
          await withDrivers(urls, async (drivers, observer) =>
            survives({ load: ALL_KINDS, drivers, urls, observer, connection }, () => {
              const id = cluster.ids.find((each) => cluster.clientPort(each) === agent.nodePort);
              return fault(cluster.node(present(id, "the agent uses a node")));
            }),
          );
        });
      },
    );
  });
}

async function restartEach(nodes: readonly Paxlock[], cluster: PaxlockCluster): Promise<void> {
  for (const node of nodes) {
    await node.restart();
    await cluster.untilWell();
  }
}

export function failoverScenes(test: Test): void {
  test("holders and waiters survive a leader kill", async () => {
    await survivesDirectly(ALL_KINDS, async ([leader]) => leader?.kill());
  });

  test("holders and waiters survive a rolling restart", async () => {
    await survivesDirectly(EXCLUSIVE_LOCKS, restartEach);
  });

  test("holders and waiters leave a frozen node", async () => {
    await survivesDirectly(ALL_KINDS, ([leader]) => leader?.signal("SIGSTOP"));
  });

  test("a tenant's holders and waiters survive a kill of their agent's node", async () => {
    await survivesBehindAgent(async (node) => node.kill());
  });
}

export function slowFailoverScenes(test: Test): void {
  test("holders and waiters of the other kinds survive a rolling restart", async () => {
    const others = (driver: Driver) => kindsOf(driver).filter((kind) => kind !== EXCLUSIVE);
    await survivesDirectly({ ...ALL_KINDS, kindsOf: others, grace: "8s" }, restartEach);
  });

  test("a tenant's holders and waiters survive a freeze of their agent's node", async () => {
    await survivesBehindAgent((node) => node.signal("SIGSTOP"));
  });
}
