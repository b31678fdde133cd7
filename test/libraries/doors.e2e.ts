/** Tests Redlock, Sentinel and Redis Cluster clients on their dedicated ports. */
// runner: release
import { setTimeout as sleep } from "node:timers/promises";
import { Cluster, Redis } from "ioredis";
import { createCluster, createSentinel } from "redis";
import Redlock4 from "redlock4";
import Redlock5, { ExecutionError } from "redlock5";
import * as assert from "uvu/assert";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { suite } from "../support/suite.ts";

const HOST = "127.0.0.1";

/** Connects to the Redlock port of each node. Requests to a node that is down fail immediately. */
function redlockClients(cluster: PaxlockCluster): Redis[] {
  return cluster.ids.map((id) => {
    const port = cluster.doorPort(id, "redlock");
    const options = { maxRetriesPerRequest: 0, enableOfflineQueue: false };
    const client = new Redis({ host: HOST, port, ...options });
    client.on("error", () => undefined);
    return client;
  });
}

async function connected(clients: readonly Redis[], least: number): Promise<void> {
  while (clients.filter(({ status }) => status === "ready").length < least) await sleep(20);
}

/** Acquires, extends and releases a lock. */
type Turn = (clients: Redis[], work: () => Promise<void>) => Promise<void>;

const turns: Readonly<Record<string, Turn>> = {
  "redlock 4": async (clients, work) => {
    const redlock = new Redlock4(clients, { retryCount: 1_000, retryDelay: 20, retryJitter: 30 });
    redlock.on("clientError", () => undefined);
    const lock = await redlock.lock("job", 10_000);
    await work();
    await (await lock.extend(10_000)).unlock();
  },
  "redlock 5": async (clients, work) => {
    const redlock = new Redlock5(clients, { retryCount: 0 });
    redlock.on("error", () => undefined);
    const lock = await untilTaken(() => redlock.acquire(["job"], 60_000));
    await work();
    await (await lock.extend(60_000)).release();
  },
};

/**
 * After a split vote, the retries of `redlock` 5 are blocked by its own votes until the lease expires. It
 * releases the votes only when it gives up, so it is configured to give up immediately and is retried here.
 */
async function untilTaken<T>(take: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await take();
    } catch (thrown) {
      if (!(thrown instanceof ExecutionError)) throw thrown;
      await sleep(100 * Math.random());
    }
  }
}

/** Six clients take the lock three times each. Returns the maximum number of simultaneous holders. */
async function contend(cluster: PaxlockCluster, up: number, turn: Turn): Promise<number> {
  let inside = 0;
  let most = 0;
  await Promise.all(
    Array.from({ length: 6 }, async () => {
      const clients = redlockClients(cluster);
      await connected(clients, up);
      for (let round = 0; round < 3; round += 1) {
        await turn(clients, async () => {
          inside += 1;
          most = Math.max(most, inside);
          await sleep(3);
          inside -= 1;
        });
      }
      for (const client of clients) client.disconnect();
    }),
  );
  return most;
}

suite(
  "libraries/doors",
  (test) => {
    test("Redlock with the Redlock ports of three nodes, also while one is down", async () => {
      await withPaxlockCluster({ doors: ["redlock"] }, async (cluster) => {
        await loadScripts(cluster);
        for (const [name, turn] of Object.entries(turns)) {
          assert.is(await contend(cluster, 3, turn), 1, name);
        }
        await cluster.node(2).kill();
        for (const [name, turn] of Object.entries(turns)) {
          assert.is(await contend(cluster, 2, turn), 1, `${name}, one node is down`);
        }
        const last = redlockClients(cluster);
        const [first] = last;
        if (first === undefined) throw new Error("there are three");
        await connected([first], 1);
        // No key remains, and keys of the Redlock port are not visible on other ports.
        assert.is(await first.dbsize(), 0);
        await first.set("k", "here");
        const plain = new Redis({ host: HOST, port: cluster.clientPort(1) });
        assert.is(await plain.exists("k"), 0);
        assert.is(await first.copy("k", "l", "DB", 0), 1);
        await assertRejects(first.select(1), /out of range/);
        await assertRejects(first.del("k"), /SELECT was refused/);
        await first.select(0);
        await first.eval("redis.call('select', 0) redis.call('set', 'm', 1)", 0);
        assert.is(await plain.dbsize(), 0);
        await first.flushall();
        assert.is(await first.dbsize(), 0);
        for (const client of [...last, plain]) client.disconnect();
      });
    });

    test("a lock that three Redlock ports have granted is free once two have released it", async () => {
      await withPaxlockCluster({ doors: ["redlock"] }, async (cluster) => {
        const clients = redlockClients(cluster);
        await connected(clients, 3);
        const all = new Redlock4(clients, { retryCount: 0 });
        const lock = await all.lock("job", 60_000);
        await assertRejects(all.lock("job", 60_000), /Exceeded/);

        await new Redlock4(clients.slice(1)).release(lock);

        assert.is((await all.lock("job", 60_000)).attempts, 1);
        for (const client of clients) client.disconnect();
      });
    });

    test("ioredis and node-redis by Sentinel and in cluster mode, while the leader dies", async () => {
      await withPaxlockCluster({ doors: ["sentinel", "cluster"] }, async (cluster) => {
        const places = (door: "sentinel" | "cluster") =>
          cluster.ids.map((id) => ({ host: HOST, port: cluster.doorPort(id, door) }));
        const retries = { maxRetriesPerRequest: 50 };
        const bySentinel = new Redis({ sentinels: places("sentinel"), name: "locks", ...retries });
        const inCluster = new Cluster(places("cluster"), { redisOptions: retries });
        const nodeSentinel = await createSentinel({
          name: "locks",
          sentinelRootNodes: places("sentinel"),
        })
          .on("error", () => undefined)
          .connect();
        const rootNodes = places("cluster").map(({ port }) => ({ url: `redis://${HOST}:${port}` }));
        const nodeCluster = createCluster({ rootNodes });
        nodeCluster.on("error", () => undefined);
        await nodeCluster.connect();

        const clients = { bySentinel, inCluster, nodeSentinel, nodeCluster };
        const readAll = async (key: string): Promise<readonly (string | null)[]> =>
          Promise.all(
            Object.values(clients).map(async (client) => patiently(() => client.get(key))),
          );
        for (let index = 0; index < 12; index += 1) {
          await inCluster.set(`k${index}`, `v${index}`, "PX", 600_000, "NX");
          assert.equal(await readAll(`k${index}`), Array(4).fill(`v${index}`));
        }
        const leader = await cluster.leader();
        await cluster.node(leader).kill();
        for (let index = 0; index < 12; index += 1) {
          assert.equal(await readAll(`k${index}`), Array(4).fill(`v${index}`), `k${index}`);
        }
        for (const client of [bySentinel, inCluster]) client.disconnect();
        await nodeSentinel.destroy();
        nodeCluster.destroy();
      });
    });
  },
  { timeoutMs: 150_000 },
);

/** Without preloaded scripts, a slow server would receive the acquire request again after the release. */
async function loadScripts(cluster: PaxlockCluster): Promise<void> {
  const clients = redlockClients(cluster);
  await connected(clients, clients.length);
  for (const { value } of Object.values(new Redlock5(clients).scripts)) {
    await clients[0]?.script("LOAD", value);
  }
  for (const client of clients) client.disconnect();
}

async function assertRejects(promise: Promise<unknown>, text: RegExp): Promise<void> {
  const error = await promise.then(
    () => null,
    (thrown: unknown) => thrown,
  );
  assert.match(String(error), text);
}

/** Retries `ask` until the client has recovered from a failure, and returns the result. */
async function patiently<T>(ask: () => Promise<T>): Promise<T> {
  const endMs = performance.now() + 40_000;
  for (;;) {
    try {
      return await ask();
    } catch (thrown) {
      if (performance.now() > endMs) throw thrown;
      await sleep(100);
    }
  }
}
