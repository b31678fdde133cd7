/**
 * Runs the workers of the Node.js lock libraries. Each worker repeatedly acquires the lock, holds it and releases it. A
 * run fails if two workers ever hold the lock at once. The programs in other languages do the same.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { Mutex } from "redis-semaphore";
import Redlock4 from "redlock4";
import Redlock5, { ExecutionError } from "redlock5";
import type { Mode } from "./cases.ts";

export interface Workload {
  /** The port of each worker. Workers that share a client use the first one. */
  readonly ports: readonly number[];
  readonly key: string;
  readonly mode: Mode;
  /** Lifts the library's limit on retries. All other settings are always the defaults. */
  readonly retriesForever: boolean;
  readonly durationMs: number;
  readonly holdMs: number;
  readonly leaseMs: number;
}

export interface WorkerResult {
  /** The time of each grant, from the start of the run. */
  readonly grantsMs: number[];
  /** The number of calls that used up the library's retries. */
  gaveUp: number;
  /** The number of timeouts, for libraries that retry after one. Any other error fails the run. */
  readonly timeouts?: number;
  slowestUnlockMs: number;
}

/** Runs `warmUp` and then `workload` with the same clients, and returns the results of `workload`. */
export type Workers = (workload: Workload, warmUp: Workload) => Promise<readonly WorkerResult[]>;

/** Resolves to the function that releases the lock, or to null if the library gave up. */
type Acquire = () => Promise<(() => Promise<unknown>) | null>;

export const redlock4 = inProcess((redis, { key, leaseMs, retriesForever }) => {
  const redlock = new Redlock4([redis], retriesForever ? { retryCount: -1 } : {});
  return async () => {
    const lock = await nullIfThrown(Redlock4.LockError, redlock.acquire(key, leaseMs));
    return lock === null ? null : async () => lock.unlock();
  };
});

export const redlock5 = inProcess((redis, { key, leaseMs, retriesForever }) => {
  const redlock = new Redlock5([redis], retriesForever ? { retryCount: -1 } : {});
  return async () => {
    const lock = await nullIfThrown(ExecutionError, redlock.acquire([key], leaseMs));
    return lock === null ? null : async () => lock.release();
  };
});

/** The library adds this prefix to its keys. */
export const KEY_PREFIX = "mutex:";

export const redisSemaphore = inProcess((redis, { key, leaseMs }) => async () => {
  const mutex = new Mutex(redis, key.slice(KEY_PREFIX.length), { lockTimeout: leaseMs });
  return (await mutex.tryAcquire()) ? async () => mutex.release() : null;
});

function inProcess(open: (redis: Redis, workload: Workload) => Acquire): Workers {
  return async (workload, warmUp) => {
    const { ports, mode } = workload;
    const shared = mode === "shared" ? new Redis(ports[0] ?? 0, "127.0.0.1") : null;
    const clients = ports.map((port) => shared ?? new Redis(port, "127.0.0.1"));
    let holders = 0;
    const work = async (redis: Redis, load: Workload, startMs: number): Promise<WorkerResult> => {
      const { durationMs, holdMs } = load;
      const acquire = open(redis, load);
      const result: WorkerResult = { grantsMs: [], gaveUp: 0, slowestUnlockMs: 0 };
      while (performance.now() < startMs + durationMs) {
        const release = await acquire();
        if (release === null) {
          result.gaveUp += 1;
          continue;
        }
        result.grantsMs.push(performance.now() - startMs);
        holders += 1;
        if (holders > 1) throw new Error("two workers hold the lock");
        await sleep(holdMs);
        holders -= 1;
        const unlockMs = performance.now();
        await release();
        result.slowestUnlockMs = Math.max(result.slowestUnlockMs, performance.now() - unlockMs);
      }
      return result;
    };
    const run = async (load: Workload): Promise<WorkerResult[]> => {
      const startMs = performance.now();
      return Promise.all(clients.map(async (redis) => work(redis, load, startMs)));
    };
    try {
      await run(warmUp);
      return await run(workload);
    } finally {
      for (const redis of new Set(clients)) redis.disconnect();
    }
  };
}

async function nullIfThrown<T>(
  type: new (...args: never[]) => Error,
  promise: Promise<T>,
): Promise<T | null> {
  try {
    return await promise;
  } catch (thrown) {
    if (thrown instanceof type) return null;
    throw thrown;
  }
}
