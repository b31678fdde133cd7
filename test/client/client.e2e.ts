/**
 * Tests the client with real nodes: every lock mode, queue order, and failover. When the connected node is
 * killed, the client must keep its locks and queue positions.
 */
// runner: timed-light (uses short leases)
import { setImmediate as nextTurn, setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { Client as ClientClass } from "../../src/client/client.ts";
import {
  DeadlockError,
  LimitDiffersError,
  LockLostError,
  NotAcquiredError,
  QueueFullError,
  RefusedError,
  RevokedError,
  WrongModeError,
  type Client,
  type ClientOptions,
  type Leader,
  type LockEntry,
  type LockState,
} from "../../src/client/index.ts";
import { NODE_PLATFORM, type Platform } from "../../src/client/platform.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../support/paxlock-cluster.ts";
import { withPaxlock, type Paxlock } from "../support/paxlock-process.ts";
import { freePort } from "../support/ports.ts";
import { ReleasingClient } from "../support/releasing-client.ts";
import { RespClient } from "../support/resp-client.ts";
import { suite } from "../support/suite.ts";
import { untilWith } from "../support/until.ts";
import { shared, started } from "./shared.ts";

const DATABASES = 16;
const HOUR_MS = 3_600_000;

const oneNode = shared(async () =>
  started<Paxlock>(async (body) => withPaxlock({ args: ["--groups", "4"] }, body)),
);

const threeNodes = shared(async () =>
  started<PaxlockCluster>(async (body) =>
    withPaxlockCluster({ args: ["--groups", "4", "--session-grace", "6s"] }, body),
  ),
);

let uses = 0;

/** Runs `body` with two clients of one node, in the next database. Earlier tests may have left break records in it. */
async function withOneNode(
  body: (client: Client, other: Client, at: { port: number; db: number }) => Promise<void>,
): Promise<void> {
  await oneNode(async ({ port }) => {
    const db = uses % DATABASES;
    uses += 1;
    await withClients(
      [`127.0.0.1:${port}`],
      async (client, other) => body(client, other, { port, db }),
      { db },
    );
  });
}

async function withClients(
  addresses: readonly string[],
  body: (client: Client, other: Client) => Promise<void>,
  options: Partial<ClientOptions> = {},
): Promise<void> {
  const client = new ReleasingClient({ addresses, ...options });
  const other = new ReleasingClient({ addresses, ...options });
  try {
    await body(client, other);
  } finally {
    await Promise.all([client.close(), other.close()]);
  }
}

/** A client that may not subscribe, and so misses every event. */
async function clientWithoutEvents({ port, db }: { port: number; db: number }): Promise<Client> {
  const admin = await RespClient.connect({ port });
  await admin.call("ACL", "SETUSER", "no-events", "on", ">secret", "~*", "+@all", "-subscribe");
  admin.close();
  const addresses = [`127.0.0.1:${port}`];
  return new ReleasingClient({ addresses, db, username: "no-events", password: "secret" });
}

function addressesOf(cluster: PaxlockCluster): string[] {
  return cluster.ids.map((id) => `127.0.0.1:${cluster.clientPort(id)}`);
}

async function rejection(work: Promise<unknown>): Promise<unknown> {
  return work.then(
    () => assert.unreachable("it must be rejected"),
    (thrown: unknown) => thrown,
  );
}

const until = untilWith({ limitMs: 20_000 });

async function untilQueued(client: Client, key: string, count: number): Promise<void> {
  await until(`${count} wait for ${key}`, async () => (await client.queue(key)).length === count);
}

/** Waits until `count` clients are subscribed to a lock's events, and `client` has read the lock's state again. */
async function untilSubscribed(
  client: Client,
  key: string,
  { port, db, count = 1 }: { readonly port: number; readonly db: number; readonly count?: number },
): Promise<void> {
  const redis = await RespClient.connect({ port });
  try {
    await until(`${count} are subscribed to ${key}`, async () => {
      const reply = await redis.call("PUBSUB", "NUMSUB", `__lock@${db}__:${key}`);
      return (reply as readonly unknown[])[1] === count;
    });
  } finally {
    redis.close();
  }
  // The client's own read goes first, on the same connection.
  await nextTurn();
  await client.info(key);
}

suite(
  "client/real nodes",
  (test) => {
    test("each lock mode admits compatible holders and excludes the others", async () => {
      await withOneNode(async (client, other) => {
        const writer = await client.acquire("a");
        assert.instance(await rejection(other.acquire("a")), NotAcquiredError);
        assert.instance(await rejection(other.shared("a")), NotAcquiredError);
        await writer.release();
        const readers = [await client.shared("a"), await other.shared("a")];
        assert.instance(await rejection(other.acquire("a")), NotAcquiredError);
        assert.is((await client.info("a"))?.holders.length, 2);
        for (const reader of readers) assert.is(await reader.release(), true);

        const pool = client.semaphore("pool", 3);
        const two = await pool.acquire({ permits: 2 });
        const one = await other.semaphore("pool", 3).acquire();
        assert.instance(await rejection(pool.acquire()), NotAcquiredError);
        assert.instance(await rejection(client.semaphore("pool", 4).acquire()), LimitDiffersError);
        assert.instance(await rejection(client.acquire("pool")), WrongModeError);
        assert.ok(one.token > two.token);
        await two.release();
        assert.is(await pool.withPermits({ permits: 2 }, async () => Promise.resolve(5)), 5);
      });
    });

    test("waiters get the lock in queue order, each with a higher token", async () => {
      await withOneNode(async (client, other) => {
        const held = await client.acquire("a");
        const order: string[] = [];
        const tokens = [held.token];
        const waits: Promise<void>[] = [];
        for (let index = 0; index < 12; index += 1) {
          const who = index % 2 === 0 ? client : other;
          waits.push(
            who.withLock("a", { owner: `w${index}`, waitMs: 30_000 }, async (lock) => {
              order.push(lock.owner);
              tokens.push(lock.token);
              await sleep(5);
            }),
          );
          await untilQueued(client, "a", index + 1);
        }
        const queue = await client.queue("a", { count: 3 });
        assert.equal(
          queue.map(({ owner, position, mode }) => [owner, position, mode]),
          [0, 1, 2].map((index) => [`w${index}`, index + 1, "exclusive"]),
        );
        await held.release();
        await Promise.all(waits);

        assert.equal(
          order,
          Array.from({ length: 12 }, (_, index) => `w${index}`),
        );
        assert.ok(tokens.every((token, index) => index === 0 || token > (tokens[index - 1] ?? 0n)));
        assert.is(await client.info("a"), null);
      });
    });

    test("an aborted wait leaves the queue immediately", async () => {
      await withOneNode(async (client, other) => {
        const held = await client.acquire("a");
        const stop = new AbortController();
        const given = rejection(client.acquire("a", { waitMs: 60_000, signal: stop.signal }));
        await untilQueued(other, "a", 1);
        const next = other.acquire("a", { waitMs: 60_000 });
        await untilQueued(other, "a", 2);
        stop.abort(new Error("enough"));
        assert.is(((await given) as Error).message, "enough");
        await until("one waits", async () => (await other.queue("a")).length === 1);
        await held.release();
        await next;
      });
    });

    test("an owner that gives up a wait and asks again at once is the only one to hold the lock", async () => {
      await withOneNode(async (client, other) => {
        const terms = { owner: "me", waitMs: 1_000 };
        // Open the connections in advance, so that the second request races with the cancellation of the first.
        await client.acquire("c");
        const warm = [0, 1].map(async (index) => client.acquire(`b${index}`, terms));
        for (const lock of await Promise.all(warm)) await lock.release();
        for (let round = 0; round < 20; round += 1) {
          const stop = new AbortController();
          const given = client.acquire("a", { ...terms, signal: stop.signal }).catch(() => null);
          if (round % 2 === 0) await new Promise((resolve) => setImmediate(resolve));
          else await sleep(1);
          stop.abort();
          await (await given)?.release();
          const lock = await client.acquire("a", terms);
          await sleep(10);

          assert.instance(await rejection(other.acquire("a")), NotAcquiredError);
          assert.is(await lock.release(), true);
        }
      });
    });

    test("a reentrant lock is free after as many releases as acquisitions", async () => {
      await withOneNode(async (client, other) => {
        const options = { owner: "me", reentrant: true };
        const [one, two] = [await client.acquire("a", options), await client.acquire("a", options)];
        assert.is(one.token, two.token);
        assert.is((await client.info("a"))?.holders[0]?.holds, 2);
        await one.release();
        assert.instance(await rejection(other.acquire("a")), NotAcquiredError);
        await two.release();
        await other.acquire("a");
      });
    });

    test("a reentrant lock becomes free even after a cancelled request and a lost lease", async () => {
      await withOneNode(async (client, other) => {
        const terms = { owner: "me", reentrant: true, ttlMs: 30_000 };
        for (const waitMs of [0, 5_000]) {
          const outer = await client.acquire("a", terms);
          const stop = new AbortController();
          const given = client.acquire("a", { ...terms, waitMs, signal: stop.signal });
          stop.abort(new Error("enough"));
          assert.is(((await rejection(given)) as Error).message, "enough");
          assert.is(await outer.release(), true);
          await (await other.acquire("a", { waitMs: 5_000 })).release();
        }
        const short = { ...terms, renew: false, ttlMs: 1_500 };
        const work = client.withLock("a", short, async (_, signal) => {
          await client.withLock("a", terms, async () =>
            until("the outer lease ends", () => signal.aborted),
          );
        });
        assert.instance(await rejection(work), LockLostError);
        await other.acquire("a");
      });
    });

    test("several locks are taken together or not at all, in one group or in several", async () => {
      await withOneNode(async (client, other) => {
        const keys = Array.from({ length: 9 }, (_, index) => `k${index}`);
        const set = await client.acquireAll(keys, { ttlMs: 2_000 });
        assert.equal([...set.tokens.keys()], keys);
        await sleep(2_500);
        for (const [key, token] of set.tokens) assert.is(await other.check(key, token), true, key);
        assert.is(set.signal.aborted, false);
        assert.instance(await rejection(other.acquireAll(["z", "k3"])), NotAcquiredError);
        assert.is(await client.info("z"), null);
        const waiting = other.withLocks(["z", "k3", "k4"], { waitMs: 20_000 }, async (locks) =>
          Promise.resolve([...locks.tokens.keys()]),
        );
        await sleep(200);
        assert.is(await set.release(), true);
        assert.equal(await waiting, ["z", "k3", "k4"]);
      });
    });

    test("when one of several locks is lost, the others are free after the work, or by their release", async () => {
      await withOneNode(async (client, other) => {
        const keys = ["x", "y", "z"];
        const work = client.withLocks(keys, { ttlMs: 60_000 }, async (_, signal) => {
          await other.break("y");
          await until("the loss is told", () => signal.aborted);
          assert.instance(await rejection(other.acquire("x")), NotAcquiredError);
        });
        assert.instance(await rejection(work), LockLostError);
        await (await other.acquireAll(keys)).release();

        const locks = await client.acquireAll(keys, { ttlMs: 60_000 });
        await other.break("y");
        await until("the loss is told", () => locks.signal.aborted);
        const next = await other.acquire("y");
        assert.is(await locks.release(), false);
        await (await other.acquireAll(["x", "z"])).release();
        assert.is(await next.release(), true, "what another has by now stays");
      });
    });

    test("one of the owners in a deadlock receives DeadlockError", async () => {
      await withOneNode(async (client, other) => {
        await client.acquire("a", { owner: "x" });
        const b = await other.acquire("b", { owner: "y" });
        const first = client.acquire("b", { owner: "x", waitMs: 20_000 });
        await untilQueued(client, "b", 1);
        const thrown = await rejection(other.acquire("a", { owner: "y", waitMs: 20_000 }));

        assert.instance(thrown, DeadlockError);
        assert.equal((thrown as DeadlockError).cycle, ["y", "x", "y"]);
        await b.release();
        assert.is((await first).owner, "x");
      });
    });

    test("nested locks work with more tasks than wait connections", async () => {
      await withOneNode(async (client) => {
        const waitMs = Infinity;
        const work = Array.from({ length: 100 }, async (_, index) =>
          client.withLock("outer", { waitMs }, async ({ owner }) =>
            client.withLock("inner", { waitMs, owner }, async () => Promise.resolve(index)),
          ),
        );

        assert.is((await Promise.all(work)).length, 100);
      });
    });

    test("lock options are stored and enforced, with a specific error for each rejection", async () => {
      await withOneNode(async (client, other) => {
        await client.setOptions("with-options", { maxWaiters: 1, policy: "priority", delayMs: 20 });
        const options = await client.options("with-options");
        assert.equal([options.maxWaiters, options.policy, options.delayMs], [1, "priority", 20]);
        await client.acquire("with-options");
        const waiting = rejection(other.acquire("with-options", { waitMs: 60_000 }));
        await untilQueued(client, "with-options", 1);
        assert.instance(
          await rejection(client.acquire("with-options", { waitMs: 1_000 })),
          QueueFullError,
        );
        assert.instance(
          await rejection(client.acquire("c", { owner: "x".repeat(9_999) })),
          RefusedError,
        );
        await other.close();
        await waiting;
      });
    });

    test("holders and waiters keep their lock when its MAXTTL is lowered", async () => {
      await withOneNode(async (client, other) => {
        const lock = await client.acquire("shorter", { ttlMs: 4_500 });
        const waiting = other.acquire("shorter", { ttlMs: 4_500, waitMs: 60_000 });
        await untilQueued(client, "shorter", 1);
        await client.setOptions("shorter", { maxTtlMs: 1_500 });
        await sleep(5_000);
        assert.is(lock.signal.aborted, false);
        assert.is(await lock.release(), true);

        const next = await waiting;
        assert.ok(next.remainingMs <= 1_500, `${next.remainingMs} ms`);
        await sleep(2_500);
        assert.is(next.signal.aborted, false);
        assert.is(await next.release(), true);
      });
    });

    test("a lock set stays held when one of its keys rejects a new lease", async () => {
      await withOneNode(async (client) => {
        const locks = await client.acquireAll(["x", "y"], { ttlMs: 60_000 });
        await client.setOptions("y", { maxTtlMs: 2_000 });
        assert.instance(await rejection(locks.renew(2_500)), RefusedError);
        await sleep(3_100);

        assert.is(locks.signal.aborted, false);
        await client.setOptions("y", { maxTtlMs: 0 });
        assert.is(await locks.release(), true);
      });
    });

    test("a holder is notified immediately of a revoke and of a break", async () => {
      await withOneNode(async (client, other, at) => {
        // A renewal would detect the revoke or break only after twenty minutes.
        const lock = await client.acquire("a", { ttlMs: HOUR_MS });
        const election = client.elect("b", { candidate: "one", ttlMs: HOUR_MS });
        const [shared, set] = [
          await client.shared("c", { ttlMs: HOUR_MS }),
          await client.acquireAll(["d", "e"], { ttlMs: HOUR_MS }),
        ];
        const leader = await election.campaign();
        const hears = async (key: string, held: typeof lock | typeof leader | typeof set) => {
          assert.is(await other.revoke(key, { reason: `bitte ${key} – jetzt` }), 1);
          await until(`${key} is revoked`, () => held.revoked.aborted);
          assert.instance(held.revoked.reason, RevokedError);
          assert.is(held.revoked.reason?.said, `bitte ${key} – jetzt`);
          assert.is(held.revoked.reason?.key, key);
          assert.is(held.signal.aborted, false, key);
        };
        // This happens right after the grant, possibly before the client has subscribed.
        await hears("b", leader);
        for (const key of ["a", "c", "e"]) await untilSubscribed(client, key, at);
        await hears("a", lock);
        await hears("c", shared);
        await hears("e", set);
        for (const { key, held } of [
          { key: "a", held: lock },
          { key: "b", held: leader },
          { key: "c", held: shared },
          { key: "e", held: set },
        ]) {
          assert.is(await other.break(key, { reason: "nun ist es genug – Schluß" }), 1);
          await until(`${key} is lost`, () => held.signal.aborted);
          assert.is(held.signal.reason?.reason, "broken");
          assert.is(held.signal.reason?.said, "nun ist es genug – Schluß");
          assert.throws(() => {
            held.throwIfLost();
          }, /Schluß/);
        }
        assert.is(await lock.release(), false);
        assert.is(await other.break("a"), 0);
      });
    });

    test("a holder is notified immediately when its lock is deleted, overwritten or expired", async () => {
      await withOneNode(async (client, _, { port, db }) => {
        const redis = await RespClient.connect({ port });
        try {
          await redis.call("SELECT", db);
          for (const [command, reason] of [
            [["DEL", "deleted"], "not-holder"],
            [["SET", "overwritten", "thief"], "broken"],
            [["PEXPIRE", "expired", "1"], "lease-over"],
          ] as const) {
            const [, key] = command;
            const lock = await client.acquire(key, { ttlMs: HOUR_MS });
            await untilSubscribed(client, key, { port, db });
            await redis.call(...command);
            await until(`it is lost by ${command[0]}`, () => lock.signal.aborted);
            assert.is(lock.signal.reason?.reason, reason, command[0]);
            await redis.call("DEL", key);
          }
        } finally {
          redis.close();
        }
      });
    });

    test("an upgrade waits for the other readers and gets a new token; a downgrade is immediate", async () => {
      await withOneNode(async (client, other) => {
        const lock = await client.shared("a", { owner: "me", ttlMs: 1_500, data: "kept" });
        const reader = await other.shared("a");
        const before = lock.token;
        assert.instance(await rejection(lock.upgrade()), NotAcquiredError);
        assert.equal([lock.mode, lock.token], ["shared", before]);
        const writer = other.acquire("a", { waitMs: 60_000 });
        await untilQueued(other, "a", 1);
        const upgrade = lock.upgrade({ waitMs: 60_000 });
        await untilQueued(other, "a", 2);
        assert.equal((await other.queue("a"))[0]?.owner, "me");
        // Wait for longer than the lock's lease, which is renewed meanwhile.
        await sleep(2_200);
        assert.is(lock.signal.aborted, false);
        assert.equal([lock.mode, lock.token], ["shared", before]);
        await reader.release();
        await upgrade;

        assert.is(lock.mode, "exclusive");
        assert.ok(lock.token > before);
        assert.is(await other.check("a", lock.token), true);
        const info = await other.info("a");
        assert.equal(
          [info?.mode, info?.holders[0]?.token, info?.holders[0]?.data],
          ["exclusive", lock.token, "kept"],
        );
        await lock.upgrade();
        await sleep(2_200);
        assert.is(lock.signal.aborted, false);
        assert.is(await other.check("a", lock.token), true);

        const exclusive = lock.token;
        await lock.downgrade();
        await lock.downgrade();
        assert.equal([lock.mode, lock.token], ["shared", exclusive]);
        assert.is((await other.info("a"))?.mode, "shared");
        await sleep(2_200);
        assert.is(await other.check("a", exclusive), true);
        assert.is(await lock.release(), true);
        await (await writer).release();
        assert.instance(await rejection(lock.upgrade()), TypeError);
      });
    });

    test("the second of two concurrent upgrades fails with a deadlock and keeps its shared lock", async () => {
      await withOneNode(async (client, other) => {
        const one = await client.shared("a", { owner: "one", ttlMs: HOUR_MS });
        const two = await other.shared("a", { owner: "two", ttlMs: HOUR_MS });
        const upgrade = one.upgrade({ waitMs: 60_000 });
        await untilQueued(client, "a", 1);
        const thrown = await rejection(two.upgrade({ waitMs: 60_000 }));
        assert.instance(thrown, DeadlockError);
        assert.equal((thrown as DeadlockError).cycle, ["two", "one", "two"]);
        assert.is(await other.check("a", two.token), true);
        assert.is(two.mode, "shared");
        assert.is(await two.release(), true);
        await upgrade;
        assert.is(one.mode, "exclusive");
      });
    });

    test("an upgrade that is given up leaves no waiter, and the lock shared", async () => {
      await withOneNode(async (client, other) => {
        const lock = await client.shared("a", { owner: "me", ttlMs: HOUR_MS });
        const reader = await other.shared("a", { ttlMs: HOUR_MS });
        const stop = new AbortController();
        const given = rejection(lock.upgrade({ waitMs: 60_000, signal: stop.signal }));
        await untilQueued(other, "a", 1);
        stop.abort(new Error("enough"));
        assert.is(((await given) as Error).message, "enough");
        await untilQueued(other, "a", 0);
        assert.equal([lock.mode, lock.signal.aborted], ["shared", false]);
        // A new upgrade may start immediately.
        const again = lock.upgrade({ waitMs: 60_000 });
        await untilQueued(other, "a", 1);
        const released = lock.release();
        assert.instance(await rejection(again), TypeError);
        assert.is(await released, true);
        assert.equal(await other.queue("a"), []);
        assert.equal(
          (await other.info("a"))?.holders.map(({ token }) => token),
          [reader.token],
        );
      });
    });

    test("an upgrade that is given up as it is granted leaves the lock shared and held", async () => {
      await withOneNode(async (client, other) => {
        const outcomes = new Set<string>();
        for (let round = 0; round < 30; round += 1) {
          const key = `race:${round}`;
          const lock = await client.shared(key, { ttlMs: HOUR_MS });
          const reader = await other.shared(key, { ttlMs: HOUR_MS });
          const stop = new AbortController();
          const upgrade = lock.upgrade({ waitMs: 60_000, signal: stop.signal }).then(
            () => "upgraded",
            () => "given up",
          );
          await untilQueued(other, key, 1);
          const released = reader.release();
          await sleep(round % 5);
          stop.abort();
          const outcome = await upgrade;
          outcomes.add(outcome);
          await released;
          const mode = outcome === "upgraded" ? "exclusive" : "shared";
          assert.is(lock.mode, mode);
          await until(`${key} is ${mode}`, async () => (await other.info(key))?.mode === mode);
          await until(`${key} has its token`, async () => other.check(key, lock.token));
          assert.equal(await other.queue(key), []);
          assert.is(lock.signal.aborted, false);
          assert.is(await lock.release(), true);
          assert.is(await other.info(key), null);
        }
        assert.ok(outcomes.has("given up"), "none was given up");
      });
    });

    test("a lock that is broken while it waits to be upgraded is lost, and nothing stays behind", async () => {
      await withOneNode(async (client, other, at) => {
        const lock = await client.shared("a", { ttlMs: HOUR_MS });
        await other.shared("a", { ttlMs: HOUR_MS });
        const upgrade = rejection(lock.upgrade({ waitMs: 60_000 }));
        await untilQueued(other, "a", 1);
        await untilSubscribed(client, "a", { ...at, count: 2 });
        const next = other.acquire("a", { owner: "next", waitMs: 60_000 });
        await untilQueued(other, "a", 2);
        await other.break("a");
        assert.instance(await upgrade, LockLostError);
        assert.is(lock.signal.reason?.reason, "broken");
        await (await next).release();
      });
    });

    test("an upgrade fails if a writer held the lock in between, even if no event reports the break", async () => {
      await withOneNode(async (_, other, at) => {
        await using client = await clientWithoutEvents(at);
        for (const key of ["broken before", "broken while waiting"]) {
          const lock = await client.shared(key, { ttlMs: HOUR_MS });
          await other.shared(key, { ttlMs: HOUR_MS });
          const writer = other.acquire(key, { waitMs: 60_000 });
          await untilQueued(other, key, 1);
          const upgrade = async (): Promise<unknown> => rejection(lock.upgrade({ waitMs: 60_000 }));
          const waiting = key === "broken before" ? null : upgrade();
          if (waiting !== null) await untilQueued(other, key, 2);
          await other.break(key);
          await (await writer).release();

          assert.instance(await (waiting ?? upgrade()), LockLostError, key);
          assert.is(lock.signal.reason?.reason, "not-holder");
          await until(
            "the new grant is released",
            async () => !(await other.info(key))?.holders[0],
          );
        }
      });
    });

    test("changing the mode of a broken hold leaves the owner's newer hold alone", async () => {
      await withOneNode(async (_, other, at) => {
        await using client = await clientWithoutEvents(at);
        for (const [change, mode] of [
          ["upgrade", "shared"],
          ["downgrade", "exclusive"],
        ] as const) {
          const options = { owner: "me", ttlMs: HOUR_MS, reentrant: true, mode };
          const stale = await client.acquire(change, options);
          await other.break(change);
          const newer = await client.acquire(change, options);

          assert.instance(await rejection(stale[change]()), LockLostError);
          const info = await other.info(change);
          assert.equal([info?.mode, info?.holders[0]?.token], [mode, newer.token]);
        }
      });
    });

    test("the cleanup after a lost upgrade does not release the owner's next hold", async () => {
      await withOneNode(async (_, other, at) => {
        await using client = await clientWithoutEvents(at);
        const options = { owner: "me", ttlMs: HOUR_MS };
        const lock = await client.shared("a", options);
        await other.shared("a", { ttlMs: HOUR_MS });
        const next = rejection(lock.upgrade({ waitMs: 60_000 })).then(async () =>
          client.acquire("a", options),
        );
        await untilQueued(other, "a", 1);
        await other.break("a");
        const { token } = await next;
        await sleep(100);

        assert.is(await other.check("a", token), true);
      });
    });

    test("a request that follows a cancelled upgrade does not join its exclusive hold", async () => {
      await withOneNode(async (_, other, { port, db }) => {
        const stop = new AbortController();
        let confirm = (): void => undefined;
        const confirmed = new Promise<void>((resolve) => (confirm = resolve));
        // The upgrade is cancelled after its grant, while its token check is unanswered.
        const connect: Platform["connect"] = (...given) => {
          const link = NODE_PLATFORM.connect(...given);
          const call: typeof link.call = async (args) => {
            const reply = await link.call(args);
            if (args[0] !== "LOCK.CHECK" || (await other.info("a"))?.mode !== "exclusive")
              return reply;
            stop.abort();
            return confirmed.then(() => reply);
          };
          return { ...link, call };
        };
        await using client = new ClientClass({ addresses: [`127.0.0.1:${port}`], db }, { connect });
        const options = { owner: "me", ttlMs: HOUR_MS, reentrant: true };
        const outer = await client.shared("a", options);
        await rejection(outer.upgrade({ signal: stop.signal }));
        const inner = client.shared("a", options);
        await nextTurn();
        confirm();
        await (await inner).release();

        assert.equal([outer.signal.aborted, await other.check("a", outer.token)], [false, true]);
      });
    });

    test("a rejected downgrade keeps the suspended shared hold", async () => {
      await withOneNode(async (client, other) => {
        const options = { owner: "me", ttlMs: HOUR_MS, reentrant: true };
        const lock = await client.shared("a", options);
        const sharedToken = lock.token;
        await lock.upgrade();
        await client.acquire("a", options);

        assert.instance(await rejection(lock.downgrade()), RefusedError);
        assert.equal([lock.mode, await other.check("a", sharedToken)], ["exclusive", true]);
      });
    });

    test("a release during a downgrade leaves nothing behind", async () => {
      await withOneNode(async (client, other) => {
        const lock = await client.shared("a", { ttlMs: HOUR_MS });
        await lock.upgrade();
        const downgrade = lock.downgrade().catch(() => undefined);
        await nextTurn();
        await client.close();
        await downgrade;

        assert.is(await other.info("a"), null);
      });
    });

    test("a bound lock without a lease notices a break that no event reports", async () => {
      await withOneNode(async (_, other, at) => {
        await using client = await clientWithoutEvents(at);
        const lock = await client.acquire("a", { bind: true, ttlMs: 0 });
        await other.break("a");

        await until("the loss is reported", () => lock.signal.aborted);
        assert.is(lock.signal.reason?.reason, "not-holder");
      });
    });

    test("a downgrade admits readers after both earlier grants came from the queue", async () => {
      await withOneNode(async (client, other) => {
        const lock = await client.shared("a", { ttlMs: HOUR_MS, waitMs: 60_000 });
        const reader = await other.shared("a", { ttlMs: HOUR_MS });
        const upgrade = lock.upgrade({ waitMs: 60_000 });
        await untilQueued(other, "a", 1);
        // The upgrade must also survive a limit that rejects its original lease.
        await other.setOptions("a", { maxTtlMs: HOUR_MS / 2 });
        await reader.release();
        await upgrade;
        await other.setOptions("a", { maxTtlMs: 0 });
        await lock.downgrade();

        await other.shared("a");
        assert.equal([await other.check("a", lock.token), lock.signal.aborted], [true, false]);
      });
    });

    test("permits and bound locks reject mode changes", async () => {
      await withOneNode(async (client) => {
        const permit = await client.semaphore("pool", 2).acquire();
        const bound = await client.shared("a", { bind: true });
        for (const lock of [permit, bound]) {
          assert.instance(await rejection(lock.upgrade()), TypeError);
          assert.instance(await rejection(lock.downgrade()), TypeError);
          assert.is(lock.signal.aborted, false);
        }
        const twice = { owner: "me", reentrant: true };
        const [one] = [await client.acquire("b", twice), await client.acquire("b", twice)];
        assert.instance(await rejection(one.downgrade()), RefusedError);
        assert.is(one.mode, "exclusive");
      });
    });

    test("a cancelled wait is removed from the cluster immediately, in every mode", async () => {
      await withOneNode(async (client, other) => {
        await other.acquire("a");
        await other.semaphore("pool", 1).acquire();
        for (const [key, options] of [
          ["a", {}],
          ["a", { mode: "shared" }],
          ["a", { bind: true }],
          ["pool", { mode: { permits: 1, limit: 1 } }],
        ] as const) {
          const stop = new AbortController();
          const waits = [0, 1, 2].map(async () =>
            rejection(client.acquire(key, { ...options, waitMs: 60_000, signal: stop.signal })),
          );
          await untilQueued(other, key, 3);
          stop.abort(new Error("enough"));
          for (const thrown of await Promise.all(waits)) {
            assert.is((thrown as Error).message, "enough");
          }
          await untilQueued(other, key, 0);
        }
        // The abort reason may be the loss of another lock, which must not be taken for a loss of this one.
        const first = await client.acquire("first", { ttlMs: HOUR_MS });
        const second = rejection(client.acquire("a", { waitMs: 60_000, signal: first.signal }));
        await untilQueued(other, "a", 1);
        await other.break("first");
        assert.instance(await second, LockLostError);
        await untilQueued(other, "a", 0);
        const stop = new AbortController();
        const all = rejection(
          client.acquireAll(["a", "all:b", "all:c"], { waitMs: 60_000, signal: stop.signal }),
        );
        await untilQueued(other, "a", 1);
        stop.abort(new Error("enough"));
        assert.is(((await all) as Error).message, "enough");
        await untilQueued(other, "a", 0);
        for (const key of ["all:b", "all:c"]) {
          await until(`${key} is free`, async () => (await other.info(key)) === null);
        }
      });
    });

    test("work that throws releases its lock, its locks or its permits", async () => {
      await withOneNode(async (client, other) => {
        const fail = async (): Promise<never> => Promise.reject(new Error("the work fails"));
        // Databases are reused, and an earlier test leaves records of broken locks in this one.
        const all = ["work:a", "work:b", "work:c"];
        for (const work of [
          async () => client.withLock("work:a", { ttlMs: HOUR_MS }, fail),
          async () => client.withLocks(all, { ttlMs: HOUR_MS }, fail),
          async () => client.semaphore("work:c", 2).withPermits({ ttlMs: HOUR_MS }, fail),
          async () => client.elect("work:a", { candidate: "x", ttlMs: HOUR_MS }).lead(fail),
        ]) {
          assert.is(((await rejection(work())) as Error).message, "the work fails");
          for (const key of all) assert.is(await other.info(key), null);
        }
      });
    });

    test("watching a lock yields each of its states until the signal aborts", async () => {
      await withOneNode(async (client, other) => {
        const states: LockState[] = [];
        const stop = new AbortController();
        const watching = (async () => {
          for await (const state of other.watch("a", { signal: stop.signal })) states.push(state);
        })();
        const owners = (): (string | undefined)[] =>
          states.map(({ info }) => info?.holders[0]?.owner);
        await until("the first state", () => states.length === 1);
        const lock = await client.acquire("a", { owner: "me" });
        await until("held", () => owners().at(-1) === "me");
        await lock.release();
        await until("free", () => owners().at(-1) === undefined);
        stop.abort(new Error("enough"));

        assert.is(((await rejection(watching)) as Error).message, "enough");
        assert.ok(
          states.every(
            ({ version }, index) => index === 0 || version !== states[index - 1]?.version,
          ),
        );
      });
    });

    test("a list shows every lock of every group", async () => {
      await withOneNode(async (client) => {
        const keys = Array.from({ length: 150 }, (_, index) => `list:${index}`);
        await Promise.all(keys.map(async (key) => client.acquire(key, { owner: "lister" })));
        const found: LockEntry[] = [];
        for await (const entry of client.list({ match: "list:*", count: 20 })) found.push(entry);

        assert.equal([...new Set(found.map(({ key }) => key))].sort(), keys.sort());
        assert.ok(found.every(({ holders }) => holders[0]?.owner === "lister"));
      });
    });

    test("an election has one leader at a time, whom all see, with a rising epoch", async () => {
      await withOneNode(async (client, other) => {
        const one = client.elect("leader", { candidate: "one", data: "10.0.0.1:80" });
        const two = other.elect("leader", { candidate: "two" });
        const seen: (Leader | null)[] = [];
        const stop = new AbortController();
        const observing = (async () => {
          for await (const leader of two.observe({ signal: stop.signal })) seen.push(leader);
        })();
        const first = await one.campaign();
        const second = two.campaign();
        await until("it is seen", () => seen.at(-1)?.candidate === "one");
        assert.equal(seen.at(-1), { candidate: "one", epoch: first.epoch, data: "10.0.0.1:80" });
        await first.resign();
        const next = await second;
        await until("the next is seen", () => seen.at(-1)?.candidate === "two");
        assert.ok(next.epoch > first.epoch);
        assert.is(first.signal.aborted, true);
        stop.abort();
        await rejection(observing);
      });
    });

    test("a bound lock without a TTL stays held until it is released", async () => {
      await withOneNode(async (client, other) => {
        const lock = await client.acquire("a", { bind: true, ttlMs: 0 });
        assert.is((await other.info("a"))?.holders[0]?.remainingMs, -1);
        await sleep(1_500);
        assert.is(lock.signal.aborted, false);
        assert.is(await lock.release(), true);
        assert.is(await other.info("a"), null);
      });
    });

    test("Redis-style clients and paxlock/client exclude each other on one key", async () => {
      await withOneNode(async (client, _, { port, db }) => {
        const redis = await RespClient.connect({ port });
        try {
          await redis.call("SELECT", db);
          const lock = await client.acquire("a", { owner: "new" });
          assert.is(await redis.call("SET", "a", "old", "NX", "PX", 1_000), null);
          assert.is(await redis.call("GET", "a"), "new");
          await lock.release();
          assert.is(await redis.call("SET", "a", "old", "NX", "PX", 60_000), "OK");
          assert.instance(await rejection(client.acquire("a")), NotAcquiredError);
          const waiting = client.acquire("a", { waitMs: 20_000 });
          await untilQueued(client, "a", 1);
          await redis.call("DEL", "a");
          await waiting;
        } finally {
          redis.close();
        }
      });
    });
  },
  { timeoutMs: 60_000 },
);

suite(
  "client/three nodes",
  (test) => {
    test("locks, notifications and waits fail over from a frozen node", async () => {
      await threeNodes(async (cluster) => {
        const addresses = addressesOf(cluster);
        await withClients(
          addresses,
          async (client) => {
            const other = new ReleasingClient({ addresses: addresses.slice(1), db: 1 });
            const held = await other.acquire("a", { ttlMs: 20_000 });
            const own = await client.acquire("b", { ttlMs: 5_000 });
            const broken = await client.acquire("c", { ttlMs: HOUR_MS });
            const waiting = client.acquire("a", { waitMs: 60_000 });
            await untilQueued(other, "a", 1);
            cluster.node(1).signal("SIGSTOP");
            try {
              await sleep(6_000);
              assert.is(own.signal.aborted, false);
              assert.is(await other.check("b", own.token), true);
              assert.is(await other.break("c", { reason: "told by another node" }), 1);
              await until("it is told", () => broken.signal.aborted);
              assert.is(broken.signal.reason?.said, "told by another node");
              assert.is(await held.release(), true);
              const lock = await waiting;
              assert.is(await other.check("a", lock.token), true);
            } finally {
              cluster.node(1).signal("SIGCONT");
              await other.close();
            }
          },
          { attemptTimeoutMs: 1_000, db: 1 },
        );
        await cluster.untilWell();
      });
    });

    test("a temporarily frozen node leaves no orphaned holder or waiter", async () => {
      await threeNodes(async (cluster) => {
        const addresses = addressesOf(cluster);
        const options = { attemptTimeoutMs: 1_000, db: 2 };
        await withClients(
          addresses,
          async (client) => {
            await using other = new ReleasingClient({ addresses: addresses.slice(1), db: 2 });
            const held = await other.acquire("held", { ttlMs: HOUR_MS });
            const stop = new AbortController();
            const terms = { ttlMs: HOUR_MS, waitMs: 60_000, signal: stop.signal };
            const before = rejection(client.acquire("held", terms));
            await untilQueued(other, "held", 1);
            // Open connections in advance, so that the following requests reuse them.
            await client.withLock("a", {}, async () => Promise.resolve());
            await Promise.all(
              [1, 2].map(async () =>
                client.withLock("a", { waitMs: 5_000 }, async () => sleep(50)),
              ),
            );
            cluster.node(1).signal("SIGSTOP");
            try {
              const after = rejection(client.acquire("held", { ...terms, owner: "me" }));
              await Promise.all(
                ["b", "c"].map(async (key, index) =>
                  client.withLock(key, { ttlMs: HOUR_MS, waitMs: index * 60_000 }, async () =>
                    Promise.resolve(),
                  ),
                ),
              );
              stop.abort(new Error("enough"));
              await Promise.all([before, after]);
              await untilQueued(other, "held", 0);
            } finally {
              cluster.node(1).signal("SIGCONT");
            }
            await cluster.untilWell();
            await sleep(3_000);
            await untilQueued(other, "held", 0);
            await held.release();
            for (const key of ["held", "b", "c"]) assert.is(await other.info(key), null, key);
          },
          options,
        );
      });
    });

    test("locks, queue positions and upgrades survive the kill of the connected node", async () => {
      await threeNodes(async (cluster) => {
        const addresses = addressesOf(cluster);
        await withClients(
          addresses,
          async (client) => {
            const watcher = new ReleasingClient({ addresses: addresses.slice(1) });
            try {
              const keys = Array.from({ length: 12 }, (_, index) => `k${index}`);
              const held = await Promise.all(
                keys.map(async (key) => client.acquire(key, { ttlMs: 6_000 })),
              );
              const bound = await client.acquire("bound", { bind: true, ttlMs: 0 });
              const read = await client.shared("read", { ttlMs: 6_000 });
              const reader = await watcher.shared("read");
              const upgrade = read.upgrade({ waitMs: 60_000 });
              await untilQueued(watcher, "read", 1);
              const waits = keys.map(async (key) =>
                client.acquire(key, { owner: `next ${key}`, waitMs: 60_000 }),
              );
              for (const key of keys) await untilQueued(watcher, key, 1);
              const late = keys.map(async (key) =>
                watcher.acquire(key, { owner: `late ${key}`, waitMs: 60_000 }),
              );
              for (const key of keys) await untilQueued(watcher, key, 2);

              await cluster.node(1).kill();
              // Longer than the leases and the session's grace period.
              await sleep(8_000);
              for (const lock of held) {
                assert.is(lock.signal.aborted, false, lock.key);
                assert.is(await watcher.check(lock.key, lock.token), true, lock.key);
                assert.equal(
                  (await watcher.queue(lock.key)).map(({ owner }) => owner),
                  [`next ${lock.key}`, `late ${lock.key}`],
                );
              }
              assert.is(bound.signal.aborted, false);
              assert.is(await watcher.check("bound", bound.token), true);
              assert.is(await bound.release(), true);
              assert.is(read.signal.aborted, false);
              await reader.release();
              await upgrade;
              assert.is(await watcher.check("read", read.token), true);
              for (const lock of held) assert.is(await lock.release(), true, lock.key);
              for (const lock of await Promise.all(waits)) assert.is(await lock.release(), true);
              for (const lock of await Promise.all(late)) assert.is(await lock.release(), true);
            } finally {
              await watcher.close();
            }
          },
          { sessionGraceMs: 6_000 },
        );
      });
    });

    test("a client whose first address is dead from the start uses the next", async () => {
      await threeNodes(async (cluster) => {
        // The first address belongs to a killed node, or to no node at all.
        const dead = `127.0.0.1:${await freePort()}`;
        const addresses = [dead, ...addressesOf(cluster)];
        await withClients(addresses, async (client, other) => {
          const lock = await client.acquire("dead:a", { ttlMs: 2_000 });
          const bound = await client.acquire("dead:b", { bind: true, ttlMs: 0 });
          const waiting = other.acquire("dead:a", { waitMs: 60_000 });
          await untilQueued(client, "dead:a", 1);
          await sleep(2_500);
          assert.is(await other.check("dead:a", lock.token), true);
          assert.is(await other.break("dead:b"), 1);
          await until("it is told", () => bound.signal.aborted);
          assert.is(bound.signal.reason?.reason, "broken");
          assert.is(await lock.release(), true);
          await (await waiting).release();
        });
      });
    });
  },
  { timeoutMs: 120_000 },
);
