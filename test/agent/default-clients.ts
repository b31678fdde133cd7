/** Runs unmodified libraries, with default settings and the agent's URL, while the agent's node fails. */
import { cpSync, mkdtempSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { Redis } from "ioredis";
import * as assert from "uvu/assert";
import { withPrograms, type Driver } from "../sdk/driver.ts";
import { goProgram, pythonProgram } from "../sdk/projects.ts";
import { acquire, linkPackages, withVariables, type Build } from "../without-agent/programs.ts";
import { Workload } from "../without-agent/workload.ts";
import { compile } from "../support/bundle.ts";
import { MANUAL_LIMITS } from "../support/manual-tenant.ts";
import { taken } from "../support/moves.ts";
import {
  failAgentsNode,
  titleOf,
  withAgentTestbed,
  type Failure,
  type Testbed,
} from "./node-failures.ts";
import { withQueues } from "./queues.ts";

export interface Scene extends Failure {
  /** Without the manual's limits, the programs also run counters at full speed, and Redisson's semaphore. */
  readonly hasLimits: boolean;
}

const IOREDIS = `
import { Redis } from "ioredis";
export const redis = new Redis(process.env.LOCK_URL);
redis.on("close", () => console.error("ERROR: the connection has closed"));`;

/** A blocking command needs a connection of its own. */
const IOREDIS_POOL = `${IOREDIS}
const idle = [];
export async function blocking(...args) {
  const own = idle.pop() ?? redis.duplicate().on("close", () => console.error("ERROR: a waiter has closed"));
  return own.call(...args).finally(() => idle.push(own));
}`;

const NODE_REDIS = `
import { createClient } from "redis";
export const redis = await createClient({ url: process.env.LOCK_URL }).connect();`;

/** The connection and the locks of each program, for `test/without-agent/drivers/node.ts`. */
const NODE_MODULES: Readonly<Record<string, readonly [connection: string, locks: string]>> = {
  redlock5: [
    IOREDIS,
    `import Redlock from "redlock";
    const redlock = new Redlock([redis]);
    export const withLock = (key, work) => redlock.using([key], 10_000, work);`,
  ],
  redlock4: [
    IOREDIS,
    `import Redlock from "redlock";
    const redlock = new Redlock([redis]);
    redlock.on("clientError", (error) => /^NOSCRIPT/.test(error.message) || console.error("ERROR:", error));
    export async function withLock(key, work) {
      const lock = await redlock.lock(key, 10_000);
      await work(() => lock.extend(10_000));
      await lock.unlock();
    }`,
  ],
  "redis-semaphore": [
    IOREDIS,
    `import { Mutex, Semaphore } from "redis-semaphore";
    async function hold(lock, work) {
      await lock.acquire();
      await work(async () => {});
      await lock.release();
    }
    export const withLock = (key, work) => hold(new Mutex(redis, key), work);
    export const withPermit = (key, limit, work) => hold(new Semaphore(redis, key, limit), work);`,
  ],
  "ioredis-native": [
    IOREDIS_POOL,
    `import assert from "node:assert";
    import { blocking } from "./connection.mjs";
    export async function withLock(key, work) {
      const owner = crypto.randomUUID();
      assert(await blocking("LOCK.ACQUIRE", key, owner, 10_000, "WAIT", 120_000), "timed out");
      await work(async () => assert(await redis.call("LOCK.RENEW", key, owner, 10_000), "lock lost"));
      assert((await redis.call("LOCK.RELEASE", key, owner)) === 1, "lock lost");
    }`,
  ],
  // The list has one permit. The key only shows the test that the permit is taken.
  "list-semaphore": [
    IOREDIS_POOL,
    `import assert from "node:assert";
    import { blocking } from "./connection.mjs";
    const created = new Map();
    export async function withLock(key, work) {
      const permits = key + ":permits";
      if (!created.has(key)) created.set(key, redis.rpush(permits, "permit"));
      await created.get(key);
      const [, permit] = await blocking("BLPOP", permits, 0);
      assert(await redis.set(key, permit, "PX", 10_000, "NX"), "a permit was delivered twice");
      await work(() => redis.pexpire(key, 10_000));
      await redis.del(key);
      assert((await redis.rpush(permits, permit)) === 1, "a permit was duplicated");
    }`,
  ],
  "node-redis": [
    NODE_REDIS,
    `import { setTimeout as sleep } from "node:timers/promises";
    export async function withLock(key, work) {
      const owner = crypto.randomUUID();
      const ifOwned = async (call) => {
        const script = "return redis.call('get', KEYS[1]) == ARGV[1] and redis.call(" + call + ")";
        if ((await redis.eval(script, { keys: [key], arguments: [owner] })) !== 1) throw new Error("lock lost");
      };
      while ((await redis.set(key, owner, { NX: true, PX: 10_000 })) === null) await sleep(100);
      await work(() => ifOwned("'pexpire', KEYS[1], 10000"));
      await ifOwned("'del', KEYS[1]");
    }`,
  ],
};

export const nodeDefaults: Build = async (scratch) => {
  const driver = await compile("test/without-agent/drivers/node.ts");
  const nodeRedis = fileURLToPath(new URL("../../node_modules/redis", import.meta.url));
  const programs = Object.entries(NODE_MODULES).map(([name, [connection, locks]]) => {
    const cwd = mkdtempSync(join(scratch, "project-"));
    linkPackages(cwd, name === "redlock4" ? "redlock4" : "redlock5");
    symlinkSync(nodeRedis, join(cwd, "node_modules/redis"), "dir");
    writeFileSync(join(cwd, "connection.mjs"), connection);
    writeFileSync(join(cwd, "locks.mjs"), `import { redis } from "./connection.mjs";\n${locks}`);
    return [name, { command: process.execPath, args: [driver, join(cwd, "locks.mjs")] }] as const;
  });
  return Object.fromEntries(programs);
};

/** The Python and Go programs that wait in a blocking command, or for an invalidation. */
export const otherWaiters: Build = async (scratch) => {
  const cwd = mkdtempSync(join(scratch, "project-"));
  cpSync(fileURLToPath(new URL("drivers", import.meta.url)), cwd, { recursive: true });
  const [python, rueidislock] = await Promise.all([
    pythonProgram(cwd, join(cwd, "requirements.txt"), "driver.py"),
    goProgram(cwd, fileURLToPath(new URL("../libraries/go", import.meta.url)), "."),
  ]);
  const named = (name: string) => ({ [name]: { ...python, args: [...python.args, name] } });
  return { ...named("python-redis-lock"), ...named("redis-py-native"), rueidislock };
};

/** No program may see an error or a disconnection, lose a lock or its turn, leave a lock behind, or have a request run twice. */
export async function surviveBehindAgent(build: Build, scenes: readonly Scene[]): Promise<void> {
  await withAgentTestbed(async (testbed) => {
    const LOCK_URL = `redis://127.0.0.1:${testbed.agent.port}`;
    // The recipes need addresses to compile, but their drivers use LOCK_URL instead.
    const unused = testbed.cluster.ids.map(() => testbed.agent.port);
    const programs = await build(testbed.scratch, { main: unused, sentinel: unused });
    const observer = new Redis(LOCK_URL);
    await withPrograms(withVariables(programs, { LOCK_URL }), async (drivers) =>
      play(testbed, { drivers, observer, scenes }),
    ).finally(() => observer.disconnect());
  });
}

async function play(
  testbed: Testbed,
  {
    drivers,
    observer,
    scenes,
  }: { drivers: readonly Driver[]; observer: Redis; scenes: readonly Scene[] },
): Promise<void> {
  // Starting programs can starve the nodes, so the checks begin once all of them work.
  await Promise.all(drivers.map(async (driver) => (await acquire(driver)).job.end()));
  const holders = await Promise.all(drivers.map(acquire));
  const tokens = async () =>
    Promise.all(holders.map(async ({ key }) => observer.call("LOCK.TOKEN", key)));
  const before = await tokens();
  assert.not.ok(before.includes(null));
  const workload = new Workload(drivers, observer);
  const problems: string[] = [];
  for (const scene of scenes) {
    const limits = scene.hasLimits ? MANUAL_LIMITS : MANUAL_LIMITS.replace(/\d+/g, "0");
    const admin = await testbed.cluster.node(1).client();
    await taken(admin, "TENANT", "SET", "orders", ...limits.split(" "));
    const title = `${titleOf(scene)}, ${scene.hasLimits ? "with" : "without"} limits`;
    const found = await withQueues(testbed.cluster, drivers, async (onFault) => {
      const fail = async (): Promise<void> => {
        const pauseMs = await failAgentsNode(testbed, scene, onFault);
        console.log(`summary: ${title}: longest pause ${Math.round(pauseMs)} ms`);
      };
      return scene.hasLimits ? workload.withLeasesOnly(fail) : workload.duringPlannedWork(fail);
    });
    for (const problem of found) console.log(`${title}: ${problem}`);
    problems.push(...found);
    assert.equal(await tokens(), before, `${title}: the holders keep their locks`);
  }
  assert.equal(problems, []);
  assert.equal(testbed.agent.closings, []);
  for (const { job, key } of holders)
    assert.equal([await job.end(), await observer.exists(key)], ["released", 0], key);
  for (const { stderr, language } of drivers) assert.not.match(stderr, /WARN|ERROR/, language);
}
