/**
 * A running fleet of unmodified lock libraries moves from a real Redis to a Paxlock cluster with `paxlock import`.
 *
 * Each client moves as soon as Redis rejects a write, like a client behind a load balancer with a fallback. As the
 * manual advises, its Paxlock user is off until the import has succeeded.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { Semaphore } from "redis-semaphore";
import Redlock from "redlock5";
import * as assert from "uvu/assert";
import { taken } from "../support/moves.ts";
import { withPaxlockCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock } from "../support/paxlock-process.ts";
import { withRedisServer } from "../support/redis-server.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

/**
 * A long lock outlasts the test, so it ends only by its release. A short lock must expire if it was held during the
 * import, because the release script of redlock ignores the error of a blocked Redis.
 */
const leaseOf = (name: string): number => (name.endsWith("long") ? 300_000 : 2_000);
const WORKERS_PER_LOCK = 3;

type Side = "redis" | "paxlock";

/** Tries to take a lock once. Returns the function that releases it, or null. */
type Acquire = (redis: Redis, name: string) => Promise<(() => Promise<unknown>) | null>;

const LIBRARIES: Record<string, Acquire> = {
  redlock: async (redis, name) => {
    const redlock = new Redlock([redis], { retryCount: 0 });
    const lock = await redlock.acquire([name], leaseOf(name)).catch(() => null);
    return lock === null ? null : () => redlock.release(lock);
  },
  semaphore: async (redis, name) => {
    const options = {
      lockTimeout: leaseOf(name),
      refreshInterval: 0,
      acquireAttemptsLimit: 1,
      retryInterval: 1,
    };
    const one = new Semaphore(redis, name, 1, options);
    if (!(await one.tryAcquire().catch(() => false))) return null;
    const { identifier } = one;
    return () =>
      new Semaphore(redis, name, 1, { ...options, identifier, acquiredExternally: true }).release();
  },
};

suite(
  "libraries/import-fleet",
  (test) => {
    test("no two grants overlap while a running fleet moves from Redis to Paxlock", () =>
      withRedisServer({ hasFile: true }, (server) =>
        withPaxlockCluster({ args: ["--groups", "2"] }, async (cluster) => {
          const admins = await Promise.all(cluster.ids.map((id) => cluster.node(id).client()));
          const setUser = async (...rules: readonly string[]): Promise<void> => {
            for (const admin of admins) await taken(admin, "ACL", "SETUSER", "app", ...rules);
          };
          await setUser("off", ">pw", "~*", "&*", "+@all");
          const old = await server.client();

          /** The jobs that are running under a lock, each with the earliest end of its lease. */
          const jobs = new Set<{ readonly name: string; readonly endMs: number }>();
          const grants = new Map<string, { redis: number; paxlock: number; carried: number }>();
          const overlaps: string[] = [];
          const clients: Redis[] = [];
          const stop = new AbortController();
          const isRunning = (): boolean => !stop.signal.aborted;
          const fleet = { isImporting: false, hasMoved: false, longJobs: 0 };

          const work = async (acquire: Acquire, name: string, node: number): Promise<void> => {
            const redis = new Redis({
              port: server.port,
              retryStrategy: () => 20,
              maxRetriesPerRequest: 0,
            });
            redis.on("error", () => undefined);
            clients.push(redis);
            const counts = grants.get(name) ?? { redis: 0, paxlock: 0, carried: 0 };
            grants.set(name, counts);
            const side = (): Side => (redis.options.port === server.port ? "redis" : "paxlock");
            const moveIfRejected = async (): Promise<void> => {
              if (side() === "paxlock") return;
              const error = await redis.del("none").then(String, String);
              if (!error.includes("NOREPLICAS")) return;
              Object.assign(redis.options, {
                port: cluster.clientPort(node),
                username: "app",
                password: "pw",
              });
              await new Promise((resolve) => {
                redis.once("close", resolve).disconnect(true);
              });
            };
            while (isRunning()) {
              const job = { name, endMs: performance.now() + leaseOf(name) };
              const release = await acquire(redis, name);
              if (release === null) {
                await moveIfRejected();
                await sleep(10);
                continue;
              }
              const grantedBy = side();
              counts[grantedBy] += 1;
              const nowMs = performance.now();
              const valid = [...jobs.add(job)].filter(
                (one) => one.name === name && one.endMs > nowMs,
              );
              if (valid.length > 1) overlaps.push(`${name}, granted by ${grantedBy}`);
              await sleep(5);
              // A long job keeps its lock from before the import until other clients have used Paxlock.
              if (name.endsWith("long") && grantedBy === "redis" && fleet.isImporting) {
                fleet.longJobs += 1;
                while (isRunning() && !fleet.hasMoved) await sleep(10);
              }
              jobs.delete(job);
              await moveIfRejected();
              while (
                isRunning() &&
                performance.now() < job.endMs &&
                !(await release().then(
                  () => true,
                  () => false,
                ))
              ) {
                await moveIfRejected();
                await sleep(10);
              }
              if (grantedBy !== side()) counts.carried += 1;
            }
          };
          const workers = Object.entries(LIBRARIES).flatMap(([library, acquire]) =>
            ["short", "long"].flatMap((kind) =>
              Array.from({ length: WORKERS_PER_LOCK }, (_, index) =>
                work(acquire, `${library}:${kind}`, index + 1),
              ),
            ),
          );
          const untilGranted = (side: Side, kind: string): Promise<true> =>
            until(`grants of ${kind} locks by ${side}`, () =>
              Promise.resolve(
                [...grants].every(([name, counts]) => !name.endsWith(kind) || counts[side] >= 5) ||
                  null,
              ),
            );
          try {
            await untilGranted("redis", "");
            fleet.isImporting = true;
            await until("long jobs", () => Promise.resolve(fleet.longJobs === 2 || null));
            const address = `127.0.0.1:${cluster.clientPort(2)}`;
            const result = await runPaxlock([
              "import",
              `redis://127.0.0.1:${server.port}`,
              "--address",
              address,
            ]);
            assert.is(result.code, 0, result.stdout + result.stderr);
            await setUser("on");
            await untilGranted("paxlock", "short");
            fleet.hasMoved = true;
            await untilGranted("paxlock", "long");
          } catch (thrown) {
            throw new Error(`${String(thrown)}: ${JSON.stringify([[...grants], [...jobs]])}`, {
              cause: thrown,
            });
          } finally {
            stop.abort();
            await Promise.all(workers);
            for (const client of clients) client.disconnect();
          }

          assert.equal(overlaps, []);
          for (const library of Object.keys(LIBRARIES)) {
            assert.is(grants.get(`${library}:long`)?.carried, 1, library);
          }
          // Redis still has the long locks, so their holders released the copies.
          assert.is(await old.call("EXISTS", "redlock:long", "semaphore:semaphore:long"), 2);
        }),
      ));
  },
  { needs: "redis-server", timeoutMs: 120_000 },
);
