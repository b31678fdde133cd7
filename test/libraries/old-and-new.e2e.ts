/**
 * Unmodified Redis lock clients share keys with clients that use LOCK.ACQUIRE, so an application can migrate
 * one process at a time.
 */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import Redlock4 from "redlock4";
import Redlock5 from "redlock5";
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { withIoredis } from "./ioredis-rules.ts";
import { UNLOCK, until } from "./support.ts";

const LEASE_MS = 30_000;
/** Longer than any test waits. */
const WAIT_MS = 20_000;
const KEY = "order:7";

/** A lock taken with Redis commands. */
interface OldLock {
  readonly owner: string;
  /** Returns whether this client still held the lock. */
  readonly release: () => Promise<boolean>;
}

/** Takes a lock if it is free; null if it is not. */
type TakeOld = (leaseMs?: number) => Promise<OldLock | null>;

const oldWays: readonly (readonly [name: string, over: (redis: Redis) => TakeOld])[] = [
  ["SET NX PX and the unlock script", bySet],
  ["redlock 4", byRedlock4],
  ["redlock 5", byRedlock5],
];

function bySet(redis: Redis): TakeOld {
  return async (leaseMs = LEASE_MS) => {
    const owner = randomUUID();
    if ((await redis.set(KEY, owner, "PX", leaseMs, "NX")) === null) return null;
    return { owner, release: async () => (await redis.eval(UNLOCK, 1, KEY, owner)) === 1 };
  };
}

function byRedlock4(redis: Redis): TakeOld {
  const redlock = new Redlock4([redis], { retryCount: 0 });
  return async (leaseMs = LEASE_MS) => {
    const lock = await orNull(redlock.acquire(KEY, leaseMs));
    return lock && { owner: lock.value, release: () => succeeds(lock.unlock()) };
  };
}

function byRedlock5(redis: Redis): TakeOld {
  const redlock = new Redlock5([redis], { retryCount: 0 });
  // The library also emits each failed attempt as an error event.
  redlock.on("error", () => undefined);
  return async (leaseMs = LEASE_MS) => {
    const lock = await orNull(redlock.acquire([KEY], leaseMs));
    return lock && { owner: lock.value, release: () => succeeds(lock.release()) };
  };
}

async function orNull<T>(promise: PromiseLike<T>): Promise<T | null> {
  try {
    return await promise;
  } catch {
    return null;
  }
}

async function succeeds(promise: PromiseLike<unknown>): Promise<boolean> {
  try {
    await promise;
    return true;
  } catch {
    return false;
  }
}

/** A connection that takes locks with LOCK.ACQUIRE. */
class NewClient {
  readonly owner: string;
  readonly #redis: Redis;

  constructor(redis: Redis, owner: string) {
    this.#redis = redis;
    this.owner = owner;
  }

  /** Returns the token, or null if the wait times out. */
  async take(options: { leaseMs?: number; waitMs?: number } = {}): Promise<bigint | null> {
    const { leaseMs = LEASE_MS, waitMs = 0 } = options;
    const wait = waitMs === 0 ? [] : ["WAIT", waitMs];
    const reply = await this.#redis.call("LOCK.ACQUIRE", KEY, this.owner, leaseMs, ...wait);
    if (reply === null) return null;
    const [token, remainingMs] = reply as [string, number];
    assert.ok(remainingMs > 0 && remainingMs <= leaseMs, `${remainingMs} ms remain`);
    return BigInt(token);
  }

  async release(): Promise<boolean> {
    return (await this.#redis.call("LOCK.RELEASE", KEY, this.owner)) === 1;
  }
}

interface Connections {
  readonly takeOld: TakeOld;
  readonly newClient: (owner: string) => NewClient;
  /** A separate connection for inspecting the lock. */
  readonly redis: Redis;
}

/** Returns the number of waiters for the lock. */
async function waiting(redis: Redis): Promise<number> {
  return ((await redis.call("LOCK.QUEUE", KEY)) as unknown[]).length;
}

async function newestToken(redis: Redis): Promise<bigint> {
  return BigInt(String(await redis.call("LOCK.TOKEN", KEY)));
}

async function taken(lock: Promise<OldLock | null>): Promise<OldLock> {
  const given = await lock;
  if (given === null) throw new Error("the old way did not get the lock");
  return given;
}

for (const [name, over] of oldWays) {
  const session = (body: (connections: Connections) => Promise<void>): Promise<void> =>
    withIoredis(Redis, {}, ({ connect }) =>
      body({
        takeOld: over(connect()),
        newClient: (owner) => new NewClient(connect(), owner),
        redis: connect(),
      }),
    );

  suite(
    `libraries/old and new, ${name}`,
    (test) => {
      test("a Redis-style lock blocks LOCK.ACQUIRE, and its release grants the waiter", () =>
        session(async ({ takeOld, newClient, redis }) => {
          const old = await taken(takeOld());
          assert.is(await newClient("impatient").take(), null);
          const next = newClient("next");
          const grant = next.take({ waitMs: WAIT_MS });
          await until("one request waits", async () => (await waiting(redis)) === 1);
          assert.is(await redis.get(KEY), old.owner);

          assert.is(await old.release(), true);

          assert.ok((await grant) !== null);
          assert.is(await redis.get(KEY), "next");
          assert.is(await old.release(), false, "released twice");
          assert.is(await redis.get(KEY), "next");
        }));

      test("a Redis-style lock passes to the first waiter when it expires, and no earlier", () =>
        session(async ({ takeOld, newClient, redis }) => {
          let startedMs = performance.now();
          let old = await takeOld(500);
          // redlock 4 reports a failure if acquiring took longer than the lease.
          while (old === null) {
            startedMs = performance.now();
            old = await takeOld(500);
          }

          const token = await newClient("next").take({ waitMs: WAIT_MS });

          assert.ok(performance.now() - startedMs >= 500, "the lease was cut short");
          assert.ok(token !== null);
          assert.is(await old.release(), false);
          assert.is(await redis.get(KEY), "next");
        }));

      test("a LOCK.ACQUIRE holder excludes Redis-style clients until it releases", () =>
        session(async ({ takeOld, newClient, redis }) => {
          const holder = newClient("holder");
          assert.ok((await holder.take()) !== null);
          assert.is(await takeOld(), null);
          assert.is(await redis.get(KEY), "holder");

          assert.is(await holder.release(), true);

          const old = await taken(takeOld());
          assert.is(await redis.get(KEY), old.owner);
          assert.is(await holder.release(), false, "it is another's");
          assert.is(await old.release(), true);
        }));

      test("a Redis-style client gets the lock when a LOCK.ACQUIRE lease expires, and no earlier", () =>
        session(async ({ takeOld, newClient }) => {
          const startedMs = performance.now();
          assert.ok((await newClient("holder").take({ leaseMs: 500 })) !== null);

          let old = await takeOld();
          while (old === null) {
            await sleep(10);
            old = await takeOld();
          }

          assert.ok(performance.now() - startedMs >= 500, "the lease was cut short");
          assert.is(await old.release(), true);
        }));

      test("the DELAY after an expiry excludes Redis-style clients until a flush", () =>
        session(async ({ takeOld, redis }) => {
          await redis.call("LOCK.ACQUIRE", KEY, "lost", 1, "DELAY", LEASE_MS);
          await until("the lock is free", async () => (await redis.exists(KEY)) === 0);

          assert.is(await takeOld(), null);

          await redis.flushall();
          assert.is(await (await taken(takeOld())).release(), true);
        }));

      test("a Redis-style unlock releases the same owner's LOCK.ACQUIRE lock, and grants the waiter", () =>
        session(async ({ takeOld, newClient, redis }) => {
          const old = await taken(takeOld());
          // The same owner has switched to LOCK.ACQUIRE and takes the lock again.
          assert.is(await redis.call("LOCK.RELEASE", KEY, old.owner), 1);
          assert.ok((await newClient(old.owner).take()) !== null);
          const grant = newClient("next").take({ waitMs: WAIT_MS });
          await until("one request waits", async () => (await waiting(redis)) === 1);

          assert.is(await old.release(), true);

          assert.ok((await grant) !== null);
          assert.is(await redis.get(KEY), "next");
        }));

      test("a Redis-style unlock does not release another owner's LOCK.ACQUIRE lock", () =>
        session(async ({ takeOld, newClient, redis }) => {
          const old = await taken(takeOld());
          assert.is(await redis.call("LOCK.RELEASE", KEY, old.owner), 1);
          assert.ok((await newClient("other").take()) !== null);

          assert.is(await old.release(), false);
          assert.is(await redis.get(KEY), "other");
        }));

      test("LOCK.ACQUIRE by the owner of a Redis-style lock returns the existing token", () =>
        session(async ({ takeOld, newClient, redis }) => {
          const old = await taken(takeOld(LEASE_MS));
          const before = await newestToken(redis);

          const token = await newClient(old.owner).take({ leaseMs: LEASE_MS });

          assert.is(token, before);
          assert.is(await old.release(), true);
          assert.is(await redis.exists(KEY), 0);
        }));

      test("a polling Redis-style client never overtakes a waiter", () =>
        session(async ({ takeOld, newClient, redis }) => {
          const holder = newClient("holder");
          assert.ok((await holder.take()) !== null);
          const served: string[] = [];
          const turns = [];
          for (let index = 0; index < 5; index += 1) {
            const client = newClient(`waiter ${index}`);
            const turn = async (): Promise<void> => {
              assert.ok((await client.take({ waitMs: WAIT_MS })) !== null);
              served.push(client.owner);
              await sleep(30);
              assert.is(await client.release(), true);
            };
            turns.push(turn());
            await until("the request is queued", async () => (await waiting(redis)) === index + 1);
          }
          let tries = 0;
          const trying = (async () => {
            for (;;) {
              const old = await takeOld();
              if (old !== null) return old;
              tries += 1;
            }
          })();
          await until("the client has retried", () => tries > 3);
          assert.is(await holder.release(), true);

          const old = await trying;
          const servedBefore = [...served];
          await Promise.all(turns);

          assert.equal(
            servedBefore,
            [0, 1, 2, 3, 4].map((index) => `waiter ${index}`),
          );
          assert.is(await old.release(), true);
        }));

      test("contenders of both kinds never hold the lock together, and their tokens rise", () =>
        session(async ({ takeOld, newClient, redis }) => {
          let inside = 0;
          const tokens: bigint[] = [];
          const kinds: string[] = [];
          const work = async (kind: string, token: bigint | null): Promise<void> => {
            inside += 1;
            assert.is(inside, 1, "two hold the lock");
            const newest = await newestToken(redis);
            if (token !== null) assert.is(token, newest);
            tokens.push(newest);
            kinds.push(kind);
            inside -= 1;
          };
          const oldWorker = async (): Promise<void> => {
            for (let turn = 0; turn < 4;) {
              const lock = await takeOld();
              if (lock === null) {
                await sleep(2);
                continue;
              }
              turn += 1;
              await work("old", null);
              assert.is(await lock.release(), true);
            }
          };
          const newWorker = async (client: NewClient): Promise<void> => {
            for (let turn = 0; turn < 4; turn += 1) {
              const token = await client.take({ waitMs: WAIT_MS });
              assert.ok(token !== null);
              await work("new", token);
              assert.is(await client.release(), true);
              await sleep(3);
            }
          };

          await Promise.all([
            ...[1, 2, 3].map(() => oldWorker()),
            ...[1, 2, 3].map((index) => newWorker(newClient(`worker ${index}`))),
          ]);

          assert.is(kinds.filter((kind) => kind === "old").length, 12);
          assert.is(kinds.filter((kind) => kind === "new").length, 12);
          for (let index = 1; index < tokens.length; index += 1) {
            assert.ok((tokens[index] ?? 0n) > (tokens[index - 1] ?? 0n), tokens.join(" "));
          }
        }));
    },
    { timeoutMs: 60_000 },
  );
}
