/**
 * Clients of the Redlock ports, with lists of one, two and three addresses, contend with clients of the main port while
 * nodes are killed and one is added. Each holder exclusively creates one file, which detects a double grant.
 */
import { mkdir, open, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import Redlock4 from "redlock4";
import Redlock5 from "redlock5";
import { createClient } from "../../src/client/index.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { until } from "./support.ts";

/** The key that Pottery uses for the lock `order:7`. */
export const MIXED_KEY = "redlock:order:7";

const LEASE_MS = 3_000;
/** A lock is used only if this much of its lease is left, so that a stall is not mistaken for a double grant. */
const LEFT_MS_MIN = 2_000;
const LIMIT_MS = 120_000;
const LISTS = [[1], [2, 3], [1, 2, 3]] as const;

interface Held {
  /** In ms since the epoch. */
  readonly expiration: number;
  release(): Promise<unknown>;
}

/** Starts a program that contends on these ports, with its file in `scratch`. Resolves when the program has ended. */
export type Contender = (ports: readonly number[], scratch: string) => Promise<unknown>;

class Workers {
  /** The number of grants of each worker. */
  readonly grants = new Map<string, number>();
  readonly #guard: string;
  readonly #connections: Redis[] = [];
  readonly #running: Promise<void>[] = [];
  #overlap: string | null = null;
  #isStopped = false;

  constructor(scratch: string) {
    this.#guard = join(scratch, "held");
  }

  connect(port: number): Redis {
    const redis = new Redis(port, "127.0.0.1").on("error", () => undefined);
    this.#connections.push(redis);
    return redis;
  }

  /** Starts a worker for each version of redlock. */
  addRedlocks(name: string, ports: readonly number[]): void {
    const connections = (): Redis[] => ports.map((port) => this.connect(port));
    const four = new Redlock4(connections()).on("clientError", () => undefined);
    this.add(`redlock 4, ${name}`, async () => {
      const lock = await four.lock(MIXED_KEY, LEASE_MS);
      return { expiration: lock.expiration, release: async () => lock.unlock() };
    });
    const five = new Redlock5(connections());
    this.add(`redlock 5, ${name}`, async () => five.acquire([MIXED_KEY], LEASE_MS));
  }

  add(name: string, acquire: () => Promise<Held>): void {
    this.grants.set(name, 0);
    this.#running.push(this.#work(name, acquire));
  }

  /** Waits until every worker has had the lock again. */
  async untilAllServed(): Promise<void> {
    const before = new Map(this.grants);
    const isServed = ([name, count]: [string, number]): boolean => count > (before.get(name) ?? 0);
    const isOver = (): boolean => this.#overlap !== null || [...this.grants].every(isServed);
    await until("every worker gets the lock", isOver, LIMIT_MS);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#running);
    for (const connection of this.#connections) connection.disconnect();
    if (this.#overlap !== null) throw new Error(`${this.#overlap} got a lock that was held`);
  }

  async #work(name: string, acquire: () => Promise<Held>): Promise<void> {
    while (!this.#isStopped) {
      const lock = await settled(acquire());
      if (lock !== null) {
        if (lock.expiration - Date.now() >= LEFT_MS_MIN) await this.#hold(name);
        await settled(lock.release());
      }
      await sleep(300 * Math.random());
    }
  }

  async #hold(name: string): Promise<void> {
    const file = await open(this.#guard, "wx").catch(() => null);
    if (file === null) {
      this.#overlap ??= name;
      return;
    }
    await sleep(10);
    await file.close();
    await rm(this.#guard);
    this.grants.set(name, (this.grants.get(name) ?? 0) + 1);
  }
}

/** Returns null if a request fails or hangs. With two servers that disagree, redlock 5 waits forever. */
async function settled<T>(request: Promise<T>): Promise<T | null> {
  return Promise.race([request.catch(() => null), sleep(2 * LEASE_MS, null, { ref: false })]);
}

/** Runs both versions of redlock and Paxlock's client, and `other` once for each list. Returns the number of grants. */
export async function contendOnAllPorts(other?: Contender): Promise<number> {
  return withPaxlockCluster({ doors: ["redlock"] }, async (cluster, directory) => {
    const scratch = join(directory, "guard");
    await mkdir(scratch);
    // The other programs accept errors only once this file exists.
    await writeFile(join(scratch, "leaders-die"), "");
    const portsOf = (ids: readonly number[]): number[] =>
      ids.map((id) => cluster.doorPort(id, "redlock"));
    const workers = new Workers(scratch);
    const client = createClient({
      addresses: cluster.ids.map((id) => `127.0.0.1:${cluster.clientPort(id)}`),
    });
    const others = Promise.allSettled(LISTS.map(async (ids) => other?.(portsOf(ids), scratch)));
    try {
      for (const ids of LISTS) workers.addRedlocks(`ports ${ids.join()}`, portsOf(ids));
      workers.addRedlocks("main port", [cluster.clientPort(2)]);
      workers.add("LOCK.ACQUIRE", async () => {
        const expiration = Date.now() + LEASE_MS;
        const lock = await client.acquire(MIXED_KEY, { ttlMs: LEASE_MS, waitMs: 2_000 });
        return { expiration, release: async () => lock.release() };
      });
      await workers.untilAllServed();
      await killAndRestart(cluster, await cluster.leader());
      await addNode(cluster, 4);
      workers.addRedlocks("ports 4", portsOf([4]));
      workers.addRedlocks("ports 2,3,4", portsOf([2, 3, 4]));
      await workers.untilAllServed();
      await killAndRestart(cluster, 3);
      await workers.untilAllServed();
      for (const result of await others) if (result.status === "rejected") throw result.reason;
    } finally {
      await others;
      await workers.stop().finally(async () => client.close());
    }
    return [...workers.grants.values()].reduce((sum, count) => sum + count, 0);
  });
}

async function killAndRestart(cluster: PaxlockCluster, id: number): Promise<void> {
  await cluster.node(id).kill();
  await sleep(500);
  await cluster.node(id).restart();
  await cluster.untilWell();
}

async function addNode(cluster: PaxlockCluster, id: number): Promise<void> {
  await cluster.startJoining(id, cluster.ids);
  const admin = await cluster.node(1).client();
  const isAdded = async (): Promise<boolean> =>
    (await admin.call("PAXOS.ADDNODE", id, cluster.peerAddress(id))) === "OK";
  await until(`node ${id} is added`, isAdded, LIMIT_MS).finally(() => admin.close());
  await cluster.untilWell();
}
