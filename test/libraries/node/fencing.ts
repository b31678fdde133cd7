/** The program that `../fencing.ts` describes, for Node.js libraries: `fencing.ts KIND PORT…`. */
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { MultiSemaphore, Mutex, Semaphore } from "redis-semaphore";
import Redlock, { ExecutionError } from "redlock5";

const [kind = "", ...ports] = process.argv.slice(2);

const WORKERS = 5;
const GRANTS = 1_100;
const DURATION_MS = 15_000;

interface Held {
  readonly key: string;
  readonly owner: string;
  readonly release: () => Promise<unknown>;
}

interface Kind {
  readonly isShared: boolean;
  /** Waits for the lock. `clients` has one connection for each port. With `isAlone`, the holder excludes all others. */
  readonly acquire: (
    clients: readonly Redis[],
    name: string,
    leaseMs: number,
    isAlone: boolean,
  ) => Promise<Held>;
}

function ofSemaphore(
  prefix: string,
  create: (client: Redis, name: string, options: object, isAlone: boolean) => Mutex | Semaphore,
): Kind["acquire"] {
  return async ([client], name, lockTimeout, isAlone) => {
    const options = { lockTimeout, acquireTimeout: 120_000, retryInterval: 5, refreshInterval: 0 };
    const lock = create(client as Redis, name, options, isAlone);
    await lock.acquire();
    return { key: prefix + name, owner: lock.identifier, release: async () => lock.release() };
  };
}

/** Retries here, because redlock 5 keeps the votes of a failed attempt during its own retries. */
async function withRedlock(clients: readonly Redis[], key: string, leaseMs: number): Promise<Held> {
  const redlock = new Redlock(clients, { retryCount: 0 });
  redlock.on("error", () => undefined);
  for (;;) {
    const lock = await redlock.acquire([key], leaseMs).catch((thrown: unknown) => {
      if (thrown instanceof ExecutionError) return null;
      throw thrown;
    });
    if (lock === null) {
      await sleep(400 * Math.random());
      continue;
    }
    // Whichever ports have granted the lock, the last one must have a token for it.
    const token = await clients.at(-1)?.call("LOCK.TOKEN", key, "OWNER", lock.value);
    if (token === null && Date.now() < lock.expiration) {
      console.error(`${lock.value} holds ${key} and has no token`);
      process.exit(1);
    }
    return { key, owner: lock.value, release: async () => lock.release() };
  }
}

const kinds: Readonly<Record<string, Kind>> = {
  lock: { isShared: false, acquire: withRedlock },
  Mutex: {
    isShared: false,
    acquire: ofSemaphore("mutex:", (client, name, options) => new Mutex(client, name, options)),
  },
  Semaphore: {
    isShared: false,
    acquire: ofSemaphore(
      "semaphore:",
      (client, name, options) => new Semaphore(client, name, 1, options),
    ),
  },
  MultiSemaphore: {
    isShared: true,
    acquire: ofSemaphore(
      "semaphore:",
      (client, name, options, isAlone) =>
        new MultiSemaphore(client, name, 4, isAlone ? 4 : 2, options),
    ),
  },
};

function connect(): Redis[] {
  return ports.map((port) =>
    new Redis(Number(port), "127.0.0.1", { maxRetriesPerRequest: null }).on(
      "error",
      () => undefined,
    ),
  );
}

const { isShared, acquire } = kinds[kind] as Kind;

const broken = await acquire(connect(), "broken", 600_000, true);
const waiting = acquire(connect(), "broken", 600_000, true);
await sleep(500);
console.log(`holding ${broken.key} ${broken.owner}`);
await (await waiting).release();
console.log("granted");

const endMs = performance.now() + DURATION_MS;
let grants = 0;

async function work(clients: readonly Redis[], isAlone: boolean): Promise<void> {
  while (grants < GRANTS || performance.now() < endMs) {
    try {
      const { key, owner, release } = await acquire(clients, "contended", 5_000, isAlone);
      const token = await clients[0]?.call("LOCK.TOKEN", key, "OWNER", owner);
      if (typeof token === "string") {
        console.log(`${isAlone ? "" : "shared "}token ${token}`);
        grants += 1;
      }
      await release();
    } catch (thrown) {
      // A failover can interrupt any call. The lease then frees the lock.
      console.error(String(thrown));
    }
    await sleep(2);
  }
}

await Promise.all(
  Array.from({ length: WORKERS }, async (_, index) => work(connect(), !isShared || index === 0)),
);
process.exit(0);
