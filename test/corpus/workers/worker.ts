/** The Node.js subjects of the corpus: `worker.ts NAME PORT`. See ../README.md for the protocol. */
import { randomUUID } from "node:crypto";
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import type * as NodeRedis from "redis";
import { MultiSemaphore, Mutex, Semaphore } from "redis-semaphore";
import Redlock4 from "redlock4";
import Redlock5, { ExecutionError } from "redlock5";
import { present } from "../../../src/base/assert.ts";
import { EXTEND, UNLOCK } from "../../libraries/support.ts";

interface Hold {
  renew?(): Promise<unknown>;
  release(): Promise<unknown>;
}

/** Returns null if the attempt is refused. */
type Subject = (name: string, leaseMs: number) => Promise<Hold | null>;

type RedisLock = (
  client: unknown,
  retryMs: number,
) => (name: string, leaseMs: number) => Promise<Hold["release"]>;

const [subjectName = "", port = "", installed = import.meta.url] = process.argv.slice(2);
const redis = new Redis(Number(port), { lazyConnect: true });
const secret = (): string => `s3cret-${randomUUID().slice(0, 8)}`;

/** Turns the library's error for a lock that is taken or lost into null. */
function orNull<T>(promise: Promise<T>): Promise<T | null> {
  return promise.catch((thrown: unknown) => {
    if (thrown instanceof ExecutionError || thrown instanceof Redlock4.LockError) return null;
    throw thrown;
  });
}

function redlock<Lock>(
  open: () => {
    acquire(names: string[], leaseMs: number): Promise<Lock>;
    extend(lock: Lock, leaseMs: number): Promise<Lock>;
    release(lock: Lock): Promise<unknown>;
  },
): Subject {
  return async (name, leaseMs) => {
    const library = open();
    const first = await orNull(library.acquire([name], leaseMs));
    if (first === null) return null;
    let lock: Lock = first;
    return {
      renew: async () => (lock = await library.extend(lock, leaseMs)),
      release: () => orNull(library.release(lock)),
    };
  };
}

function semaphore(open: (name: string, options: object) => Mutex | Semaphore): Subject {
  return async (name, leaseMs) => {
    const timing =
      leaseMs < 0
        ? { lockTimeout: 6_000, refreshInterval: 2_000 }
        : { lockTimeout: leaseMs, refreshInterval: 0 };
    const lock = open(name, { ...timing, acquireAttemptsLimit: 1 });
    return (await lock.tryAcquire()) ? { release: () => lock.release() } : null;
  };
}

/** The lock of the Redis documentation. */
function tokenLock(send: (...args: string[]) => Promise<unknown>): Subject {
  return async (name, leaseMs) => {
    const [token, lease] = [secret(), String(leaseMs)];
    if ((await send("SET", name, token, "NX", "PX", lease)) === null) return null;
    return {
      renew: () => send("EVAL", EXTEND, "1", name, token, lease),
      release: () => send("EVAL", UNLOCK, "1", name, token),
    };
  };
}

// redis-lock comes with the older node-redis that it needs.
const load = createRequire(installed);
const nodeRedis = (load("redis") as typeof NodeRedis).createClient({
  url: `redis://127.0.0.1:${port}`,
});

const SUBJECTS: Readonly<Record<string, Subject>> = {
  "redlock-4-lock": redlock(() => new Redlock4([redis], { retryCount: 0 })),
  "redlock-5-lock": redlock(() => new Redlock5([redis], { retryCount: 0 })),
  "redis-semaphore-mutex": semaphore((name, options) => new Mutex(redis, name, options)),
  "redis-semaphore-semaphore": semaphore((name, options) => new Semaphore(redis, name, 1, options)),
  "redis-semaphore-multi-semaphore": semaphore(
    (name, options) => new MultiSemaphore(redis, name, 3, 2, options),
  ),
  "ioredis-lock": tokenLock((command = "", ...args) => redis.call(command, ...args)),
  "node-redis-lock": tokenLock(async (...args) => {
    if (!nodeRedis.isOpen) await nodeRedis.connect();
    return nodeRedis.sendCommand(args);
  }),
  // The library only waits. With this delay, a waiter makes a single attempt.
  "redis-lock-lock": async (name, leaseMs) => {
    if (!nodeRedis.isOpen) await nodeRedis.connect();
    const lock = (load("redis-lock") as RedisLock)(nodeRedis, 3_600_000);
    const release = await Promise.race([lock(name, leaseMs), sleep(300)]);
    return release === undefined ? null : { release };
  },
  // A new code replaces the old one. The script of a lock's release checks and consumes it.
  "ioredis-one-time-code": async (name, leaseMs) => {
    await redis.set(name, secret(), "PX", leaseMs);
    return { release: async () => redis.eval(UNLOCK, 1, name, (await redis.get(name)) ?? "") };
  },
};

const subject = present(SUBJECTS[subjectName], "the subject exists");
let held: Hold | null = null;
console.log("=ready");
for await (const line of createInterface({ input: process.stdin })) {
  const [verb, name = "", leaseMs] = line.split(" ");
  if (verb === "acquire") {
    const hold = await subject(name, Number(leaseMs));
    held = hold ?? held;
    console.log(`=${hold !== null}`);
  } else if (verb === "renew") console.log(held?.renew ? `=${!!(await held.renew())}` : "=none");
  else {
    await held?.release();
    held = null;
    console.log("=true");
  }
}
