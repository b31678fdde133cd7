/** Workers contend for one lock and check mutual exclusion. Usage: `contention.ts LIBRARY MODE CACHE SCRATCH PORT…`. */
import { randomUUID } from "node:crypto";
import { open, rm } from "node:fs/promises";
import { createRequire } from "node:module";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { Cluster, Redis } from "ioredis";
import { createClient } from "redis";
import { Mutex, RedlockMutex } from "redis-semaphore";
import Redlock4 from "redlock4";
import Redlock5, { ExecutionError, ResourceLockedError } from "redlock5";
import { UNLOCK } from "../support.ts";

const [name = "", mode = "", cache = "", scratch = "", ...ports] = process.argv.slice(2);
const addresses = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const url = process.env["REDIS_URL"];

const KEY = "contended";
const WORKERS = 5;
const DURATION_MS = 20_000;
/** The lease is long, so that a stall of the machine is not mistaken for a double grant. */
const LEASE_MS = 10_000;
/** Every Nth acquisition holds the lock for a second. */
const LONG_TURN_EVERY = 25;

/** Transient errors of the server, ioredis and node-redis. After UNKNOWN the command may have been executed. */
const PASSING =
  /^(CLUSTERDOWN|LOADING|MASTERDOWN|READONLY|TRYAGAIN|UNKNOWN) |\b(ECONNREFUSED|ECONNRESET|EPIPE)\b|^Connection is closed|^Reached the max retries|^Stream isn't writeable|^Socket closed unexpectedly|^All sentinels are unreachable\. Retrying/;

type Release = () => Promise<unknown>;
/** Tries to acquire the lock for a limited time. Returns null if the lock stayed busy. */
type Acquire = () => Promise<Release | null>;

type RedisLock = (client: unknown) => (key: string, leaseMs: number) => Promise<Release>;

const libraries: Readonly<Record<string, () => Acquire | Promise<Acquire>>> = {
  ioredis: () => {
    const options = mode === "Sentinel" ? { sentinels: addresses, name: "locks" } : addresses[0];
    const client = mode === "cluster" ? new Cluster(addresses) : new Redis({ ...options });
    client.on("error", mustPass);
    return byHand(
      async (owner) => client.set(KEY, owner, "PX", LEASE_MS, "NX"),
      async (owner) => client.eval(UNLOCK, 1, KEY, owner),
    );
  },

  redis: async () => {
    const client = await nodeRedis(createClient);
    const expiration = { type: "PX", value: LEASE_MS } as const;
    return byHand(
      async (owner) => client.set(KEY, owner, { condition: "NX", expiration }),
      async (owner) => client.eval(UNLOCK, { keys: [KEY], arguments: [owner] }),
    );
  },

  "redis-lock": async () => {
    const load = createRequire(join(cache, "redis-lock", "package.json"));
    const client = await nodeRedis(
      (load("redis") as { createClient: typeof createClient }).createClient,
    );
    const lock = (load("redis-lock") as RedisLock)(client);
    return async () => {
      const release = await lock(KEY, LEASE_MS);
      // This library's release does not check the owner, so it must not be retried.
      return async () => release().catch(mustPass);
    };
  },

  redlock4: () => {
    const redlock = new Redlock4(addresses.map(connect)).on("clientError", mustPass);
    return async () => {
      const lock = await unlessRefused(redlock.acquire([KEY], LEASE_MS));
      return lock === null ? null : async () => unlessRefused(lock.unlock());
    };
  },

  redlock5: () => {
    const redlock = new Redlock5(addresses.map(connect));
    redlock.on("error", (error: Error) => {
      if (!(error instanceof ResourceLockedError)) mustPass(error);
    });
    return async () => {
      const lock = await unlessRefused(redlock.acquire([KEY], LEASE_MS));
      return lock === null ? null : async () => unlessRefused(lock.release());
    };
  },

  "redis-semaphore": () => {
    const connections = addresses.map(connect);
    const [first] = connections;
    if (first === undefined) throw new Error("give a port");
    const options = { lockTimeout: LEASE_MS, acquireTimeout: 2_000 };
    return async () => {
      const mutex =
        mode === "Redlock"
          ? new RedlockMutex(connections, KEY, options)
          : new Mutex(first, KEY, options);
      return (await mutex.tryAcquire()) ? async () => mutex.release() : null;
    };
  },
};

/** The lock that teams write themselves: SET NX, and a script that compares the owner. */
function byHand(
  setNx: (owner: string) => Promise<string | null>,
  unlock: (owner: string) => Promise<unknown>,
): Acquire {
  return async () => {
    const owner = randomUUID();
    if ((await setNx(owner)) !== null) return async () => unlock(owner);
    await sleep(20);
    return null;
  };
}

async function nodeRedis(create: typeof createClient) {
  return create({ url: url ?? `redis://127.0.0.1:${ports[0] ?? ""}` })
    .on("error", mustPass)
    .connect();
}

async function unlessRefused<T>(asked: Promise<T>): Promise<T | null> {
  return asked.catch((error: unknown) => {
    if (error instanceof ExecutionError || error instanceof Redlock4.LockError) return null;
    throw error;
  });
}

function mustPass(thrown: unknown): void {
  if (!(thrown instanceof Error && PASSING.test(thrown.message))) throw thrown;
}

/** Retries `ask` after transient errors. */
async function patiently<T>(ask: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await ask();
    } catch (thrown) {
      mustPass(thrown);
      await sleep(50);
    }
  }
}

/** In Redlock mode a server may be down, so commands must not wait for it to reconnect. */
function connect(address: (typeof addresses)[number]): Redis {
  const options = mode === "Redlock" ? { maxRetriesPerRequest: 0, enableOfflineQueue: false } : {};
  const client = url === undefined ? new Redis({ ...address, ...options }) : new Redis(url);
  return client.on("error", mustPass);
}

/** Takes the lock repeatedly, and once more after `endMs`, to show that each worker gets it after the last failure. */
async function takeTurns(acquire: Acquire, file: string, endMs: number): Promise<number> {
  for (let turns = 0; ;) {
    const askedMs = performance.now();
    const release = await patiently(acquire);
    if (release === null) continue;
    // The lease started when the server granted the lock, which may be long before the reply arrived.
    if (performance.now() - askedMs < LEASE_MS / 2) {
      await (await open(file, "wx")).close();
      turns += 1;
      await sleep(turns % LONG_TURN_EVERY === 0 ? 1_000 : 3);
      await rm(file);
    }
    await patiently(release);
    if (performance.now() > endMs) return turns;
  }
}

const library = libraries[name];
if (library === undefined) throw new Error(`${name} is no library`);
const endMs = performance.now() + DURATION_MS;
const turns = await Promise.all(
  Array.from({ length: WORKERS }, async () =>
    takeTurns(await library(), join(scratch, "owner"), endMs),
  ),
);
console.log(`passed: ${turns.reduce((sum, each) => sum + each)}`);
process.exit();
