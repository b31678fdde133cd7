/**
 * Runs the workers of one lock library, with the library's default retry settings. Each worker has its own connection,
 * and repeatedly acquires the lock, holds it and releases it. A run fails if two workers ever hold the lock at once.
 *
 * The Python and Go programs receive the {@link Workload} as a JSON argument, and print their results as JSON.
 */
import { randomUUID } from "node:crypto";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { Redis } from "ioredis";
import Redlock4 from "redlock4";
import Redlock5, { ExecutionError } from "redlock5";
import { ManagedProcess, type SpawnOptions } from "../../test/support/managed-process.ts";

export interface Workload {
  /** The port of each worker. */
  readonly ports: readonly number[];
  readonly key: string;
  readonly durationMs: number;
  readonly holdMs: number;
  readonly leaseMs: number;
}

export interface WorkerResult {
  grants: number;
  /** The number of calls that used up the library's retries. */
  gaveUp: number;
  /** The longest call, whether or not it got the lock. */
  longestMs: number;
}

export type Workers = (workload: Workload) => Promise<readonly WorkerResult[]>;

/** Resolves to the function that releases the lock, or to null if the library gave up. */
type Acquire = () => Promise<(() => Promise<unknown>) | null>;

const PROGRAM_LIMIT_MS = 600_000;

const pathOf = (path: string): string => fileURLToPath(new URL(path, import.meta.url));

/** Keeps the installed libraries from run to run. */
const CACHE = pathOf("../../.tmp/clients/fairness");

export const lockAcquire = inProcess((redis, { key, leaseMs }) => async () => {
  const owner = randomUUID();
  const grant = await redis.call("LOCK.ACQUIRE", key, owner, leaseMs, "WAIT", leaseMs);
  return grant === null ? null : async () => redis.call("LOCK.RELEASE", key, owner);
});

const redlock4 = inProcess((redis, { key, leaseMs }) => {
  const redlock = new Redlock4([redis]);
  return async () => {
    const lock = await nullIfThrown(Redlock4.LockError, redlock.acquire(key, leaseMs));
    return lock === null ? null : async () => lock.unlock();
  };
});

const redlock5 = inProcess((redis, { key, leaseMs }) => {
  const redlock = new Redlock5([redis]);
  return async () => {
    const lock = await nullIfThrown(ExecutionError, redlock.acquire([key], leaseMs));
    return lock === null ? null : async () => lock.release();
  };
});

/** Installs redis-py and redsync in the versions that the client library tests pin. Returns all libraries by name. */
export async function installLibraries(): Promise<ReadonlyMap<string, Workers>> {
  const python = join(CACHE, "venv", "bin", "python");
  const pins = pathOf("../../test/clients/python/requirements.txt");
  await outputOf({ command: "python3", args: ["-m", "venv", join(CACHE, "venv")] });
  await outputOf({ command: python, args: ["-m", "pip", "install", "-c", pins, "redis"] });
  const redsync = join(CACHE, "redsync");
  const cwd = pathOf("../../test/clients/go");
  await outputOf({ command: "go", args: ["build", "-o", redsync, "./fairness"], cwd });
  return new Map([
    ["redlock 4", redlock4],
    ["redlock 5", redlock5],
    ["redis-py", asProgram(python, pathOf("redis-py.py"))],
    ["redsync", asProgram(redsync)],
  ]);
}

function inProcess(open: (redis: Redis, workload: Workload) => Acquire): Workers {
  return async (workload) => {
    const clients = workload.ports.map((port) => new Redis(port, "127.0.0.1"));
    let holders = 0;
    const work = async (acquire: Acquire, endMs: number): Promise<WorkerResult> => {
      const result = { grants: 0, gaveUp: 0, longestMs: 0 };
      while (performance.now() < endMs) {
        const startMs = performance.now();
        const release = await acquire();
        result.longestMs = Math.max(result.longestMs, performance.now() - startMs);
        result[release === null ? "gaveUp" : "grants"] += 1;
        if (release === null) continue;
        holders += 1;
        if (holders > 1) throw new Error("two workers hold the lock");
        await sleep(workload.holdMs);
        holders -= 1;
        await release();
      }
      return result;
    };
    try {
      await Promise.all(clients.map(async (redis) => redis.ping()));
      const endMs = performance.now() + workload.durationMs;
      return await Promise.all(clients.map(async (redis) => work(open(redis, workload), endMs)));
    } finally {
      for (const redis of clients) redis.disconnect();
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

function asProgram(command: string, ...args: readonly string[]): Workers {
  return async (workload) => {
    const output = await outputOf({ command, args: [...args, JSON.stringify(workload)] });
    return JSON.parse(output) as readonly WorkerResult[];
  };
}

async function outputOf(command: SpawnOptions): Promise<string> {
  const program = new ManagedProcess(command);
  const { code } = await program.waitForExit(PROGRAM_LIMIT_MS);
  if (code !== 0) throw new Error(program.describe());
  return program.stdout;
}
