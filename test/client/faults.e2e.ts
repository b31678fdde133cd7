/**
 * Tests the client against a fake cluster that loses, withholds or delays replies. Every test checks that a
 * lock is really held for as long as the program relies on it. Leases and timeouts are short, so the tests use
 * a clock that excludes stalls of the process.
 */
// runner: timed-light (checks when leases are renewed and lost)
import { execFile } from "node:child_process";
import { getEventListeners } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import * as assert from "uvu/assert";
import { Client } from "../../src/client/client.ts";
import { BOOTTIME } from "../../src/client/clock.ts";
import {
  ClientClosedError,
  DeadlockError,
  LimitDiffersError,
  LockLostError,
  NotAcquiredError,
  QueueFullError,
  RefusedError,
  TooManyWaitsError,
  UnavailableError,
  WrongModeError,
} from "../../src/client/errors.ts";
import type { Lock } from "../../src/client/lock.ts";
import type { ClientOptions } from "../../src/client/options.ts";
import { ReleasingClient } from "../support/releasing-client.ts";
import { suite } from "../support/suite.ts";
import { untilWith } from "../support/until.ts";
import { withFakeCluster, type Fate, type FakeCluster, type Seen } from "./fake-cluster.ts";
import { hideStalls } from "./stall-free-time.ts";

hideStalls();

/** Code for a child process. It counts the runs of a timer that fires only while something else keeps the process alive. */
const PRINT_TICKS_AT_EXIT = `
  let ticks = 0;
  setInterval(() => (ticks += 1), 100).unref();
  process.on("exit", () => console.log(ticks));`;

/** Short timeouts, so that the tests that wait for them finish quickly. */
const PATIENCE = { requestTimeoutMs: 600, attemptTimeoutMs: 100, connectTimeoutMs: 100 };

interface World {
  readonly cluster: FakeCluster;
  readonly client: Client;
}

/** Runs `body` with a client of a fake cluster. */
async function withClient(
  { nodes = 1, ...options }: { readonly nodes?: number } & Partial<ClientOptions>,
  body: (world: World) => Promise<void>,
): Promise<void> {
  await withFakeCluster(nodes, async (cluster) => {
    const clock = { ...BOOTTIME, nowMs: () => performance.now() };
    const client = new ReleasingClient(
      { addresses: cluster.addresses, ...PATIENCE, ...options },
      { clock },
    );
    try {
      await body({ cluster, client });
    } finally {
      await client.close();
    }
  });
}

/** Applies `fate` to the first `count` requests of a command. Other requests are answered normally. */
function first(count: number, command: string, fate: Fate): (seen: Seen) => Fate {
  let rest = count;
  return ({ args }) => {
    if (args[0] !== command || rest === 0) return "answered";
    rest -= 1;
    return fate;
  };
}

async function rejection(work: Promise<unknown>): Promise<unknown> {
  return work.then(
    () => assert.unreachable("it must be rejected"),
    (thrown: unknown) => thrown,
  );
}

/** Returns the process warnings emitted during `work`. */
async function warningsOf(work: () => Promise<void>): Promise<string[]> {
  const warnings: string[] = [];
  const note = ({ message }: Error): void => {
    warnings.push(message);
  };
  process.on("warning", note);
  try {
    await work();
    await sleep(0);
  } finally {
    process.off("warning", note);
  }
  return warnings;
}

const until = untilWith({ limitMs: 10_000, everyMs: 5 });

suite("client/lock", (test) => {
  test("a lock has a token that rises, and is free after its release", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const one = await client.acquire("a", { ttlMs: 60_000 });
      assert.is(cluster.owner("a"), one.owner);
      assert.match(one.owner, /^[0-9a-f]{32}$/);
      assert.is(one.token, 1n);
      assert.ok(one.remainingMs > 48_000 && one.remainingMs <= 60_000);

      assert.is(await one.release(), true);
      assert.is(cluster.owner("a"), null);
      assert.is(one.remainingMs, 0);
      assert.is(one.signal.aborted, false);
      const other = await client.acquire("a");
      assert.ok(other.token > one.token);
    });
  });

  test("await using releases at the end of the block", async () => {
    await withClient({}, async ({ cluster, client }) => {
      {
        await using lock = await client.acquire("a");
        assert.is(cluster.owner("a"), lock.owner);
      }
      assert.is(cluster.owner("a"), null);
    });
  });

  test("a lock that somebody else holds is not acquired, and nothing is left behind", async () => {
    await withClient({}, async ({ cluster, client }) => {
      cluster.occupy("a");
      assert.instance(await rejection(client.acquire("a")), NotAcquiredError);

      const startMs = performance.now();
      const thrown = await rejection(client.acquire("a", { waitMs: 80 }));
      assert.instance(thrown, NotAcquiredError);
      assert.ok(performance.now() - startMs >= 79);
      assert.is(cluster.waiters("a"), 0);
    });
  });

  test("a waiter gets the lock when it becomes free", async () => {
    await withClient({}, async ({ cluster, client }) => {
      cluster.occupy("a");
      const waiting = client.acquire("a", { waitMs: Infinity });
      await until("it waits", () => cluster.waiters("a") === 1);
      cluster.free("a");

      assert.is((await waiting).owner, cluster.owner("a"));
    });
  });

  test("the lease is renewed after a third of it, and never again after the release", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const lock = await client.acquire("a", { ttlMs: 240 });
      const [asked] = cluster.sent("LOCK.ACQUIRE");
      await sleep(500);
      const renewals = cluster.sent("LOCK.RENEW");
      assert.ok(renewals.length >= 4 && renewals.length <= 7, `${renewals.length} renewals`);
      const afterMs = (renewals[0]?.atMs ?? 0) - (asked?.atMs ?? 0);
      assert.ok(afterMs >= 75 && afterMs < 160, `the first after ${afterMs} ms`);
      assert.is(lock.signal.aborted, false);

      await lock.release();
      const count = cluster.sent("LOCK.RENEW").length;
      await sleep(300);
      assert.is(cluster.sent("LOCK.RENEW").length, count);
    });
  });

  test("without renewal the lease ends after its time", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const lock = await client.acquire("a", { ttlMs: 120, renew: false });
      await until("it is lost", () => lock.signal.aborted);
      assert.instance(lock.signal.reason, LockLostError);
      assert.is(cluster.sent("LOCK.RENEW").length, 0);
    });
  });

  test("a lease that exceeds a lowered MAXTTL is renewed for that MAXTTL", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const lock = await client.acquire("a", { ttlMs: 600 });
      cluster.maxTtlMs = 300;
      cluster.fate = ({ args }) =>
        args[0] === "LOCK.RENEW" && Number(args[3]) > 300
          ? { error: "ERR a lease of 600 ms is longer than the lock's MAXTTL of 300 ms" }
          : "answered";
      await sleep(1_000);

      assert.is(lock.signal.aborted, false);
      assert.is(cluster.owner("a"), lock.owner);
      assert.ok(lock.remainingMs > 0 && lock.remainingMs <= 300, `${lock.remainingMs} ms`);
      const refused = cluster.sent("LOCK.RENEW").filter(({ args }) => Number(args[3]) > 300);
      assert.is(refused.length, 1, "it is not asked for again and again");
    });
  });

  test("renew() can change the lease duration", async () => {
    await withClient({}, async ({ client }) => {
      const lock = await client.acquire("a", { ttlMs: 100 });
      await lock.renew(10_000);
      assert.ok(lock.remainingMs > 5_000);
      await lock.renew(200);
      assert.ok(lock.remainingMs <= 200);
    });
  });

  test("a rejected renewal keeps the current lease", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const lock = await client.acquire("a", { ttlMs: 300, stopMs: 50 });
      for (const ttlMs of [300.5, 0, 100, Infinity, Number.NaN]) {
        assert.instance(await rejection(lock.renew(ttlMs)), RangeError);
      }
      assert.is(cluster.sent("LOCK.RENEW").length, 0);
      cluster.fate = ({ args }) =>
        args[0] === "LOCK.RENEW" && Number(args[3]) > 300 ? { error: "ERR too long" } : "answered";
      assert.instance(await rejection(lock.renew(60_000)), RefusedError);
      await sleep(600);

      assert.is(lock.signal.aborted, false);
      assert.is(cluster.owner("a"), lock.owner);
    });
  });

  test("renewing a released lock throws", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const lock = await client.acquire("a");
      cluster.fate = first(1, "LOCK.RENEW", { answeredAfterMs: 50 });
      const renewing = rejection(lock.renew());
      await until("it is asked for", () => cluster.sent("LOCK.RENEW").length === 1);
      await lock.release();

      for (const thrown of [await renewing, await rejection(lock.renew())]) {
        assert.instance(thrown, TypeError);
        assert.match((thrown as Error).message, /has been released/);
      }
      assert.is(cluster.sent("LOCK.RENEW").length, 1);
    });
  });

  test("invalid options are rejected immediately", async () => {
    await withClient({}, async ({ client }) => {
      for (const options of [
        { ttlMs: 0 },
        { ttlMs: 1.5 },
        { waitMs: -1 },
        { priority: 10 },
        { mode: { permits: 3, limit: 2 } },
      ]) {
        assert.instance(await rejection(client.acquire("a", options)), RangeError);
      }
      const both = await rejection(client.acquire("a", { reentrant: true, bind: true }));
      assert.instance(both, TypeError);
      assert.match((both as Error).message, /omit bind/);
      assert.throws(() => new Client({ addresses: [] }), /at least one node/);
      assert.throws(() => new Client({ addresses: ["::1"] }), /brackets|host:port/);
      assert.throws(() => client.semaphore("a", 0), RangeError);
    });
  });

  test("each server error has its own error class and advice", async () => {
    await withClient({}, async ({ cluster, client }) => {
      for (const [text, kind] of [
        ["DEADLOCK a -> b -> a", DeadlockError],
        ["QUEUEFULL 10 wait", QueueFullError],
        ["WRONGTYPE held shared", WrongModeError],
        ["LIMITDIFFERS it is 3", LimitDiffersError],
        ["ERR something", RefusedError],
        ["NOAUTH Authentication required.", RefusedError],
      ] as const) {
        cluster.fate = first(9, "LOCK.ACQUIRE", { error: text });
        for (const waitMs of [0, 1_000]) {
          const thrown = await rejection(client.acquire("a", { waitMs }));
          assert.instance(thrown, kind as unknown as new () => Error, text);
          assert.match((thrown as Error).message, "; ");
        }
      }
      cluster.fate = first(1, "LOCK.ACQUIRE", { error: "DEADLOCK a -> b -> a" });
      const thrown = await rejection(client.acquire("a"));
      assert.equal((thrown as DeadlockError).cycle, ["a", "b", "a"]);
    });
  });
});

suite("client/lock: lost, late and missing answers", (test) => {
  for (const waitMs of [0, 1_000]) {
    test(`an acquisition is retried with the same owner after a lost reply (waitMs ${waitMs})`, async () => {
      await withClient({ nodes: 2 }, async ({ cluster, client }) => {
        cluster.fate = first(1, "LOCK.ACQUIRE", "reply-lost");
        const lock = await client.acquire("a", { waitMs });

        const asked = cluster.sent("LOCK.ACQUIRE");
        assert.equal(
          asked.map(({ node, args }) => [node, args[2]]),
          [
            [0, lock.owner],
            [1, lock.owner],
          ],
        );
        assert.is(lock.token, 1n);
      });
    });
  }

  test("a wait goes on at another node in the same session, for the rest of its time", async () => {
    await withClient({ nodes: 3 }, async ({ cluster, client }) => {
      cluster.occupy("a");
      const waiting = client.acquire("a", { waitMs: 2_000 });
      await until("it waits", () => cluster.waiters("a") === 1);
      await sleep(100);
      cluster.kill(0);
      await until("it waits again", () => cluster.sent("LOCK.ACQUIRE").length === 2);
      cluster.free("a");
      await waiting;

      const [, again] = cluster.sent("LOCK.ACQUIRE");
      const restMs = Number(again?.args[5]);
      assert.is(again?.node, 1);
      assert.ok(restMs <= 1_900 && restMs > 1_000, `${restMs} ms`);
      const [opened, resumed] = cluster.sent("LOCK.SESSION");
      assert.equal(opened?.args.length, 1);
      assert.equal(resumed?.args.slice(0, 2), ["LOCK.SESSION", "RESUME"]);
    });
  });

  test("a wait leaves a node that freezes, and one that is cut off from the others", async () => {
    for (const fate of ["silent", { error: "CLUSTERDOWN no leader" }] as const) {
      await withClient({ nodes: 2 }, async ({ cluster, client }) => {
        cluster.occupy("a");
        const waiting = client.acquire("a", { waitMs: 3_000 });
        await until("it waits", () => cluster.waiters("a") === 1);
        cluster.fate = ({ node, args }) =>
          node === 0 && (fate === "silent" || args[0] !== "PING") ? fate : "answered";
        await until("it waits elsewhere", () =>
          cluster.sent("LOCK.ACQUIRE").some(({ node }) => node === 1),
        );
        cluster.free("a");

        assert.is((await waiting).owner, cluster.owner("a"));
      });
    }
  });

  test("a grant whose reply is late is renewed before acquire() returns", async () => {
    await withClient({ attemptTimeoutMs: 1_000 }, async ({ cluster, client }) => {
      cluster.fate = first(1, "LOCK.ACQUIRE", { answeredAfterMs: 200 });
      const lock = await client.acquire("a", { ttlMs: 300 });

      assert.is(cluster.sent("LOCK.RENEW").length, 1);
      assert.ok(lock.remainingMs > 200, `${lock.remainingMs} ms`);
    });
  });

  test("a grant whose reply arrives after its lease has expired is not used", async () => {
    await withClient({ attemptTimeoutMs: 1_000 }, async ({ cluster, client }) => {
      cluster.fate = first(1, "LOCK.ACQUIRE", { answeredAfterMs: 200 });

      assert.instance(await rejection(client.acquire("a", { ttlMs: 100 })), NotAcquiredError);
      cluster.fate = first(1, "LOCK.ACQUIRE", { answeredAfterMs: 200 });
      const lock = await client.acquire("a", { ttlMs: 100, waitMs: 1_000 });
      assert.is(cluster.owner("a"), lock.owner);
    });
  });

  test("time spent in the queue does not shorten the lease", async () => {
    await withClient({}, async ({ cluster, client }) => {
      cluster.occupy("a");
      const waiting = client.acquire("a", { ttlMs: 150, waitMs: 2_000 });
      await until("it waits", () => cluster.waiters("a") === 1);
      await sleep(300);
      cluster.free("a");
      const lock = await waiting;

      assert.ok(lock.remainingMs > 75, `${lock.remainingMs} ms`);
      await sleep(300);
      assert.is(lock.signal.aborted, false);
      assert.is(cluster.owner("a"), lock.owner);
    });
  });

  test("a loss is reported before the cluster can grant the lock to another owner", async () => {
    await withClient({ nodes: 2 }, async ({ cluster, client }) => {
      // One percent of this lease must exceed any pause of this process, which runs both client and cluster.
      const lock = await client.acquire("a", { ttlMs: 4_000 });
      cluster.fate = ({ args }) => (args[0] === "LOCK.RENEW" ? "silent" : "answered");
      let heldAtLoss: string | null = null;
      lock.signal.addEventListener("abort", () => {
        heldAtLoss = cluster.owner("a");
      });
      await until("it is lost", () => lock.signal.aborted);

      assert.is(heldAtLoss, lock.owner);
      assert.is((lock.signal.reason as LockLostError).reason, "lease-over");
      assert.instance(await rejection(lock.renew()), LockLostError);
    });
  });

  test("a lease counts from before the request was sent, not from its answer", async () => {
    await withClient({ attemptTimeoutMs: 1_000 }, async ({ cluster, client }) => {
      const lock = await client.acquire("a", { ttlMs: 1_200, renew: false });
      // The renewal takes effect immediately. Its reply takes 150 ms, which are lost from the lease.
      cluster.fate = first(1, "LOCK.RENEW", { answeredAfterMs: 150 });
      const startMs = performance.now();
      await lock.renew();
      const askedForMs = performance.now() - startMs;

      assert.ok(askedForMs >= 149);
      assert.ok(lock.remainingMs <= 1_200 - askedForMs, `${lock.remainingMs} ms`);
    });
  });

  test("a shorter lease applies as soon as it is requested, even without a reply", async () => {
    await withClient({ nodes: 2 }, async ({ cluster, client }) => {
      const lock = await client.acquire("a", { ttlMs: 60_000 });
      cluster.fate = ({ args }) =>
        args[0] === "LOCK.RENEW" ? { answeredAfterMs: 5_000 } : "answered";
      const renewing = rejection(lock.renew(2_000));
      await until("it is asked for", () => cluster.sent("LOCK.RENEW").length === 1);
      assert.ok(lock.remainingMs <= 2_000, `${lock.remainingMs} ms`);
      assert.instance(await renewing, LockLostError);
      assert.is(lock.signal.reason?.reason, "lease-over");

      const other = await client.acquire("b", { ttlMs: 60_000 });
      cluster.fate = first(1, "LOCK.RENEW", { error: "ERR too long" });
      assert.instance(await rejection(other.renew(2_000)), RefusedError);
      assert.ok(other.remainingMs > 50_000);
    });
  });

  test("a renewal reply that arrives after the local deadline does not revive the lock", async () => {
    await withClient({ attemptTimeoutMs: 1_000 }, async ({ cluster, client }) => {
      const lock = await client.acquire("a", { ttlMs: 150 });
      cluster.fate = ({ args }) =>
        args[0] === "LOCK.RENEW" ? { answeredAfterMs: 200 } : "answered";
      await until("it is lost", () => lock.signal.aborted);
      await sleep(250);

      assert.is(lock.remainingMs, 0);
      assert.throws(() => {
        lock.throwIfLost();
      }, /was lost/);
    });
  });

  test("renewals go on through another node when one is killed or silent", async () => {
    for (const how of ["killed", "silent"]) {
      await withClient({ nodes: 3 }, async ({ cluster, client }) => {
        const lock = await client.acquire("a", { ttlMs: 300 });
        if (how === "killed") cluster.kill(0);
        else cluster.fate = ({ node }) => (node === 0 ? "silent" : "answered");
        await sleep(600);

        assert.is(lock.signal.aborted, false, how);
        assert.is(cluster.owner("a"), lock.owner);
        assert.is(await lock.release(), true);
      });
    }
  });

  test("a renewal that finds another holder reports the loss immediately", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const lock = await client.acquire("a", { ttlMs: 60_000 });
      cluster.occupy("a");

      const thrown = await rejection(lock.renew());
      assert.is((thrown as LockLostError).reason, "not-holder");
      assert.is((lock.signal.reason as LockLostError).reason, "not-holder");
      assert.is(await lock.release(), false);
      assert.is(cluster.owner("a"), "other");
    });
  });

  test("an expired lock counts as lost even before its timer fires", async () => {
    await withFakeCluster(1, async (cluster) => {
      let aheadMs = 0;
      const clock = { ...BOOTTIME, nowMs: () => performance.now() + aheadMs };
      const client = new ReleasingClient({ addresses: cluster.addresses, ...PATIENCE }, { clock });
      const lock = await client.acquire("a", { ttlMs: 10_000 });
      lock.throwIfLost();
      // Simulates a pause of the event loop, the process or the machine.
      aheadMs = 10_000;

      assert.is(lock.remainingMs, 0);
      assert.throws(() => {
        lock.throwIfLost();
      }, /lease ended/);
      assert.is(lock.signal.aborted, true);
      await client.close();
    });
  });

  test("a release succeeds even if its first reply is lost", async () => {
    await withClient({ nodes: 2 }, async ({ cluster, client }) => {
      const lock = await client.acquire("a");
      cluster.fate = first(1, "LOCK.RELEASE", "reply-lost");

      assert.is(await lock.release(), true);
      assert.is(cluster.owner("a"), null);
    });
  });

  test("a lost reply does not acquire or release a reentrant lock twice", async () => {
    for (const waitMs of [0, 500]) {
      await withClient({ nodes: 2 }, async ({ cluster, client }) => {
        const options = { owner: "me", reentrant: true, waitMs };
        const one = await client.acquire("a", options);
        cluster.fate = first(1, "LOCK.ACQUIRE", "reply-lost");
        const two = await client.acquire("a", options);
        assert.is(cluster.holds("a"), 2);
        cluster.fate = first(1, "LOCK.ACQUIRE", "request-lost");
        const three = await client.acquire("a", options);
        assert.is(cluster.holds("a"), 3);

        cluster.fate = first(1, "LOCK.RELEASE", "reply-lost");
        await three.release();
        assert.is(cluster.holds("a"), 2);
        cluster.fate = first(1, "LOCK.RELEASE", "request-lost");
        await two.release();
        assert.is(cluster.holds("a"), 1);
        await one.release();
        assert.is(cluster.owner("a"), null);
      });
    }
  });

  test("a request fails with UnavailableError within its timeout if no node is reachable", async () => {
    await withClient({ nodes: 2, requestTimeoutMs: 250 }, async ({ cluster, client }) => {
      const lock = await client.acquire("held", { ttlMs: 60_000 });
      cluster.kill(0);
      cluster.kill(1);
      const startMs = performance.now();
      for (const waitMs of [0, 60_000]) {
        const thrown = await rejection(client.acquire("a", { waitMs }));
        assert.instance(thrown, UnavailableError);
      }
      assert.ok(performance.now() - startMs < 2_000);
      assert.instance(await rejection(client.info("a")), UnavailableError);
      assert.is(lock.signal.aborted, false);
    });
  });

  test("a wait that no node could serve reports an outage, not a held lock", async () => {
    await withClient({ nodes: 2 }, async ({ cluster, client }) => {
      cluster.fate = first(Infinity, "LOCK.ACQUIRE", { error: "CLUSTERDOWN x" });
      assert.instance(await rejection(client.acquire("a", { waitMs: 80 })), UnavailableError);

      cluster.kill(0);
      cluster.kill(1);
      assert.instance(await rejection(client.acquire("a", { waitMs: 80 })), UnavailableError);
    });
  });

  test("a wait fails over from a non-member or partitioned node, and reports the reason", async () => {
    await withClient({ nodes: 2 }, async ({ cluster, client }) => {
      const refused = { error: "CLUSTERDOWN this node is not a member of the cluster" };
      cluster.fate = ({ node, args }) =>
        node === 0 && args[0] === "LOCK.ACQUIRE" ? refused : "answered";
      for (const key of ["a", "b"]) {
        const lock = await client.acquire(key, { waitMs: 2_000 });
        assert.is(cluster.owner(key), lock.owner);
      }
      assert.ok(cluster.sent("LOCK.ACQUIRE").filter(({ node }) => node === 0).length <= 2);
    });
  });

  test("a request for a bound lock times out if no node can serve it", async () => {
    await withClient({ nodes: 2 }, async ({ cluster, client }) => {
      cluster.fate = ({ args }) =>
        args[0] === "LOCK.ACQUIRE" ? { error: "CLUSTERDOWN the group had no leader" } : "answered";
      const startMs = performance.now();

      const thrown = await rejection(client.acquire("a", { bind: true, ttlMs: 5_000 }));

      assert.instance(thrown, UnavailableError);
      assert.ok(performance.now() - startMs < 2_000);
    });
  });

  test("temporary errors are retried", async () => {
    await withClient({ nodes: 2 }, async ({ cluster, client }) => {
      for (const error of ["CLUSTERDOWN x", "TRYAGAIN x", "UNKNOWN x", "MISCONF x"]) {
        cluster.fate = first(3, "LOCK.ACQUIRE", { error });
        const lock = await client.acquire("a", { waitMs: 0 });
        cluster.fate = first(3, "LOCK.RELEASE", { error });
        await lock.release();
        cluster.fate = first(3, "LOCK.ACQUIRE", { error });
        await (await client.acquire("a", { waitMs: 2_000 })).release();
      }
    });
  });
});

suite("client/lock: error policy", (test) => {
  const rateLimit = {
    error:
      "QUOTA tenant shop sends more than 5 requests a second, its limit RATE; come back in 30 ms",
  };

  test("a rate limit is retried at the same node, after the delay that it names", async () => {
    for (const waitMs of [0, 5_000]) {
      await withClient({ nodes: 2 }, async ({ cluster, client }) => {
        cluster.fate = first(2, "LOCK.ACQUIRE", rateLimit);
        const lock = await client.acquire("a", { waitMs });
        cluster.fate = first(2, "LOCK.RELEASE", rateLimit);
        assert.is(await lock.release(), true);

        const [one, two] = cluster.sent("LOCK.ACQUIRE");
        assert.ok((two?.atMs ?? 0) - (one?.atMs ?? 0) >= 29);
        assert.equal(new Set(cluster.seen.map(({ node }) => node)), new Set([0]));
      });
    }
  });

  test("a lasting rate limit is reported as a refusal, and other quotas are not retried", async () => {
    await withClient({ requestTimeoutMs: 100 }, async ({ cluster, client }) => {
      for (const fate of [{ error: "QUOTA 9 locks; come back when one is free" }, rateLimit]) {
        cluster.fate = first(Infinity, "LOCK.ACQUIRE", fate);
        const thrown = await rejection(client.acquire("a"));

        assert.is((thrown as RefusedError).serverCode, "QUOTA");
        assert.is(cluster.sent("LOCK.ACQUIRE").length > 1, fate === rateLimit);
      }
    });
  });

  test("a rate-limited check does not end a bound lock", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const lock = await client.acquire("a", { bind: true, ttlMs: 0 });
      cluster.fate = first(1, "LOCK.CHECK", rateLimit);
      await until("several checks", () => cluster.sent("LOCK.CHECK").length > 10);

      assert.is(lock.signal.aborted, false);
    });
  });

  test("a bound lock whose release fails closes its session", async () => {
    for (const fate of [{ error: "NOPERM no" }, { error: "TRYAGAIN no" }]) {
      await withClient({}, async ({ cluster, client }) => {
        const lock = await client.acquire("a", { bind: true, ttlMs: 300 });
        cluster.fate = first(Infinity, "LOCK.RELEASE", fate);
        await rejection(lock.release());

        await until("the session has no connection", () => cluster.sessions === 0);
      });
    }
  });

  test("a release is retried after its caller has timed out, and the owner's next request waits", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const lock = await client.acquire("a", { owner: "me", ttlMs: 100 });
      cluster.fate = first(Infinity, "LOCK.RELEASE", { error: "TRYAGAIN no" });
      assert.instance(await rejection(lock.release()), UnavailableError);
      assert.instance(await rejection(client.acquire("a", { owner: "me" })), UnavailableError);
      assert.is(cluster.sent("LOCK.ACQUIRE").length, 1);
      cluster.fate = () => "answered";

      assert.ok((await client.acquire("a", { owner: "me" })).token > lock.token);
    });
  });

  test("an election campaign survives an outage only with outlastOutages", async () => {
    await withClient({ requestTimeoutMs: 100 }, async ({ cluster, client }) => {
      cluster.fate = first(Infinity, "LOCK.SESSION", { error: "CLUSTERDOWN no leader" });
      const patient = client.elect("leader", { candidate: "one", outlastOutages: true }).campaign();
      for (let round = 0; round < 3; round += 1) {
        const campaign = client.elect("leader", { candidate: "two" }).campaign();
        assert.instance(await rejection(campaign), UnavailableError);
      }
      cluster.fate = () => "answered";

      assert.is((await patient).candidate, "one");
    });
  });
});

suite("client/lock: giving up", (test) => {
  test("an aborted wait rejects with the signal's reason, and leaves no waiter or holder", async () => {
    await withClient({}, async ({ cluster, client }) => {
      cluster.occupy("a");
      const stop = new AbortController();
      const waiting = client.acquire("a", { waitMs: Infinity, signal: stop.signal });
      await until("it waits", () => cluster.waiters("a") === 1);
      const reason = new Error("enough");
      stop.abort(reason);

      assert.is(await rejection(waiting), reason);
      await until("it waits no more", () => cluster.waiters("a") === 0);
      assert.is(await rejection(client.acquire("b", { signal: stop.signal })), reason);
      assert.is(cluster.owner("b"), null);
    });
  });

  test("a grant that arrives after its request was cancelled is released", async () => {
    await withClient({ attemptTimeoutMs: 1_000 }, async ({ cluster, client }) => {
      for (const waitMs of [0, 1_000]) {
        cluster.fate = first(1, "LOCK.ACQUIRE", { answeredAfterMs: 100 });
        const stop = new AbortController();
        const asked = client.acquire("a", { waitMs, signal: stop.signal });
        await until("it is granted", () => cluster.owner("a") !== null);
        stop.abort();
        await rejection(asked);
        await until("it is free again", () => cluster.owner("a") === null);
      }
    });
  });

  test("cancelling a request does not release the owner's existing hold", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const held = await client.acquire("a", { owner: "me" });
      const stop = new AbortController();
      cluster.fate = first(1, "LOCK.ACQUIRE", "silent");
      const asked = client.acquire("a", { owner: "me", waitMs: 1_000, signal: stop.signal });
      await until("it is asked for", () => cluster.sent("LOCK.ACQUIRE").length === 2);
      stop.abort();
      await rejection(asked);
      await sleep(300);

      assert.is(cluster.owner("a"), held.owner);
      assert.equal(
        cluster.sent("LOCK.RELEASE").map(({ args }) => args[3]),
        ["WITHDRAW"],
      );
    });
  });

  test("an owner that gives up a wait and asks again keeps what it gets", async () => {
    for (const isFrozen of [false, true]) {
      await withClient({ nodes: 2 }, async ({ cluster, client }) => {
        const terms = { owner: "me", waitMs: 1_000 };
        const stop = new AbortController();
        // With this delay, the first request is cancelled while the second receives the same grant.
        cluster.fate = first(2, "LOCK.ACQUIRE", { answeredAfterMs: 50 });
        const given = rejection(client.acquire("a", { ...terms, signal: stop.signal }));
        await until("it is granted", () => cluster.owner("a") === "me");
        if (isFrozen) cluster.freeze(0);
        stop.abort();
        await given;
        const lock = await client.acquire("a", terms);
        await sleep(300);
        cluster.thaw(0);
        await sleep(100);

        assert.is(cluster.owner("a"), "me", `frozen: ${isFrozen}`);
        assert.is(await lock.release(), true);
        assert.is(cluster.owner("a"), null);
      });
    }
  });

  for (const reentrant of [false, true]) {
    const counts = reentrant ? "counted" : "not counted";

    test(`a wait that is given up at a frozen node is ended through another (${counts})`, async () => {
      for (const isClosed of [false, true]) {
        await withClient({ nodes: 2 }, async ({ cluster, client }) => {
          cluster.occupy("a");
          const stop = new AbortController();
          const options = { reentrant, waitMs: 60_000, signal: stop.signal };
          const given = rejection(client.acquire("a", options));
          await until("it waits", () => cluster.waiters("a") === 1);
          cluster.freeze(0);
          if (isClosed) await client.close();
          else stop.abort();
          await given;
          await until("nobody waits", () => cluster.waiters("a") === 0);
          cluster.free("a");

          assert.is(cluster.owner("a"), null);
          cluster.thaw(0);
        });
      }
    });

    test(`a request that a frozen node has not answered leaves no lock behind (${counts})`, async () => {
      for (const waitMs of [0, 1_000]) {
        await withClient({ nodes: 2 }, async ({ cluster, client }) => {
          // Open a connection in advance, so that the request reuses it.
          await client.withLock("b", { waitMs }, async () => Promise.resolve());
          cluster.freeze(0);
          const terms = { reentrant, waitMs, ttlMs: 60_000 };
          await client.withLock("a", terms, async () => {
            assert.is(cluster.sent("LOCK.ACQUIRE").at(-1)?.node, 1);
            return Promise.resolve();
          });
          await sleep(300);
          cluster.thaw(0);

          assert.is(cluster.owner("a"), null);
        });
      }
    });

    test(`a delayed grant does not affect the owner's newer hold (${counts})`, async () => {
      await withClient({ nodes: 2 }, async ({ cluster, client }) => {
        await client.info("a");
        cluster.freeze(0);
        const terms = { owner: "me", reentrant, ttlMs: 60_000 };
        await (await client.acquire("a", terms)).release();
        const lock = await client.acquire("a", terms);
        cluster.thaw(0);
        await sleep(200);

        assert.is(cluster.owner("a"), "me");
        assert.is(cluster.holds("a"), 1);
        assert.is(await lock.release(), true);
        assert.is(cluster.owner("a"), null);
      });
    });
  }

  test("a cancelled wait does not keep the process alive", async () => {
    await withFakeCluster(1, async (cluster) => {
      cluster.occupy("a");
      const { href } = new URL("../../src/client/client.ts", import.meta.url);
      const program = `
        import { Client } from "${href}";
        const client = new Client({ addresses: ["${cluster.addresses.join()}"] });
        const stop = new AbortController();
        const given = client.acquire("a", { waitMs: 60_000, signal: stop.signal });
        while ((await client.info("a")).waiters === 0);
        stop.abort();
        await given.catch(() => undefined);
        ${PRINT_TICKS_AT_EXIT}
        await client.close();`;
      const args = ["--import", "tsx", "--input-type=module", "--eval", program];
      const { stdout } = await promisify(execFile)(process.execPath, args);

      assert.is(cluster.waiters("a"), 0);
      assert.ok(Number(stdout) < 10, `${stdout.trim()} ticks`);
    });
  });

  test("a pending connection to a frozen node does not keep the process alive", async () => {
    await withFakeCluster(1, async (cluster) => {
      cluster.freeze(0);
      const { href } = new URL("../../src/client/client.ts", import.meta.url);
      const program = `
        import { Client } from "${href}";
        const client = new Client({ addresses: ["${cluster.addresses.join()}"] });
        const waits = [client.acquire("a", { waitMs: 60_000 }), client.watch("a").next()];
        const ends = Promise.allSettled(waits);
        await new Promise((resolve) => setTimeout(resolve, 200));
        ${PRINT_TICKS_AT_EXIT}
        await client.close();
        for (const { reason } of await ends) console.log(reason.code);`;
      const args = ["--import", "tsx", "--input-type=module", "--eval", program];
      const { stdout } = await promisify(execFile)(process.execPath, args);

      const [one, other, ticks] = stdout.split("\n");
      assert.equal([one, other], ["CLIENT_CLOSED", "CLIENT_CLOSED"]);
      assert.ok(Number(ticks) < 10, `${ticks} ticks`);
    });
  });

  test("concurrent requests fail over from a frozen node once, without a listener leak warning", async () => {
    await withClient({ nodes: 2 }, async ({ cluster, client }) => {
      const warnings = await warningsOf(async () => {
        await client.info("a");
        cluster.freeze(0);
        await Promise.all(Array.from({ length: 30 }, async () => client.info("a")));
      });

      assert.equal(warnings, []);
    });
  });

  test("one signal may end any number of waits, without a warning of a leak", async () => {
    // Each wait opens a connection, and opening thirty in one process exceeds the usual test timeouts.
    const patient = { requestTimeoutMs: 4_000, attemptTimeoutMs: 4_000, connectTimeoutMs: 4_000 };
    await withClient(patient, async ({ cluster, client }) => {
      cluster.occupy("a");
      const { signal } = new AbortController();
      const warnings = await warningsOf(async () => {
        const waits = Array.from({ length: 30 }, async () => {
          const thrown = await rejection(client.acquire("a", { waitMs: 100, signal }));
          assert.instance(thrown, NotAcquiredError);
        });
        await Promise.all(waits);
      });

      assert.equal(warnings, []);
      assert.is(getEventListeners(signal, "abort").length, 0);
    });
  });

  for (const waitMs of [0, 1_000]) {
    const inner = { owner: "me", reentrant: true, waitMs } as const;

    test(`a surplus reentrant hold is released exactly once (waitMs ${waitMs})`, async () => {
      for (const [fate, released] of [
        [{ answeredAfterMs: 60 }, "answered"],
        [{ answeredAfterMs: 60 }, "reply-lost"],
        [{ answeredAfterMs: 60 }, "request-lost"],
        ["reply-lost", "answered"],
        ["silent", "answered"],
      ] as const) {
        await withClient({ nodes: 2 }, async ({ cluster, client }) => {
          const outer = await client.acquire("a", { owner: "me", reentrant: true });
          const other = await client.acquire("a", { owner: "me", reentrant: true });
          const acquired = first(1, "LOCK.ACQUIRE", fate);
          const freed = first(1, "LOCK.RELEASE", released);
          const stop = new AbortController();
          cluster.fate = (seen) => {
            if (seen.args[0] === "LOCK.ACQUIRE") stop.abort();
            return seen.args[0] === "LOCK.RELEASE" ? freed(seen) : acquired(seen);
          };
          await rejection(client.acquire("a", { ...inner, signal: stop.signal }));
          await sleep(250);

          const told = `${JSON.stringify(fate)}, ${released}`;
          assert.is(cluster.holds("a"), 2, told);
          assert.is(await outer.release(), true);
          assert.is(cluster.holds("a"), 1, told);
          assert.is(await other.release(), true);
          assert.is(cluster.owner("a"), null, told);
        });
      }
    });

    test(`cancelling a request does not release the owner's concurrent grant (waitMs ${waitMs})`, async () => {
      await withClient({ attemptTimeoutMs: 500 }, async ({ cluster, client }) => {
        const outer = await client.acquire("a", { owner: "me", reentrant: true });
        const stop = new AbortController();
        cluster.fate = ({ args }) => {
          if (args[0] !== "LOCK.ACQUIRE") return "answered";
          if (stop.signal.aborted) return { answeredAfterMs: 200 };
          stop.abort();
          return "reply-lost";
        };
        await rejection(client.acquire("a", { ...inner, signal: stop.signal }));
        const kept = await client.acquire("a", inner);
        await until("the other is taken back", () => cluster.holds("a") === 2);
        await sleep(100);

        assert.is(cluster.holds("a"), 2);
        assert.is(await outer.release(), true);
        assert.is(await kept.release(), true);
        assert.is(cluster.owner("a"), null);
      });
    });
  }

  test("waits queue for a connection, and are rejected beyond maxQueuedWaits", async () => {
    await withClient({ maxWaitConnections: 1, maxQueuedWaits: 1 }, async ({ cluster, client }) => {
      for (const key of ["a", "b", "c"]) cluster.occupy(key);
      const one = client.acquire("a", { waitMs: 2_000 });
      await until("it waits", () => cluster.waiters("a") === 1);
      const two = client.acquire("b", { waitMs: 2_000 });
      await until("it is asked for", () => cluster.sent("LOCK.ACQUIRE").length === 2);
      await sleep(20);
      assert.instance(await rejection(client.acquire("c", { waitMs: 10 })), TooManyWaitsError);
      assert.is(cluster.waiters("b"), 0);
      cluster.free("a");
      await one;
      await until("the next waits", () => cluster.waiters("b") === 1);
      cluster.free("b");

      assert.is((await two).owner, cluster.owner("b"));
    });
  });

  test("the waiters of a busy key do not keep those of other keys out of their queues", async () => {
    await withClient({ maxWaitConnections: 2 }, async ({ cluster, client }) => {
      const wait = async (key: string) => client.acquire(key, { waitMs: Infinity });
      for (const key of ["busy", "b", "c"]) cluster.occupy(key);
      const busy = Array.from({ length: 5 }, async () => rejection(wait("busy")));
      await until("two requests wait", () => cluster.waiters("busy") === 2);
      const [second, third] = [wait("b"), wait("c")];
      await until("the second key waits", () => cluster.waiters("b") === 1);
      assert.is(cluster.waiters("c"), 0);
      cluster.free("b");
      await second;
      await until("the third key gets the connection", () => cluster.waiters("c") === 1);
      cluster.free("c");
      await third;

      assert.is(cluster.waiters("busy"), 2);
      await client.close();
      await Promise.all(busy);
    });
  });

  test("a connection that is still opening for a cancelled wait is not reused", async () => {
    await withClient({ maxWaitConnections: 1 }, async ({ cluster, client }) => {
      cluster.occupy("a");
      for (let round = 0; round < 20; round += 1) {
        const stop = new AbortController();
        const given = rejection(client.acquire("a", { waitMs: 5_000, signal: stop.signal }));
        const next = rejection(client.acquire("a", { waitMs: 20 }));
        await sleep(round % 4);
        stop.abort();
        await Promise.all([given, next]);
      }
      await sleep(200);
      assert.ok(cluster.connections <= 4, `${cluster.connections} connections are left`);
    });
  });

  test("a request gets a free lock even while all wait connections are in use", async () => {
    await withClient({ maxWaitConnections: 1 }, async ({ cluster, client }) => {
      await client.acquire("a", { bind: true, ttlMs: 60_000 });
      cluster.occupy("c");

      const free = await client.acquire("b", { waitMs: 1_000 });
      assert.is(free.owner, cluster.owner("b"));
      const later = client.acquire("c", { waitMs: 4_000 });
      await sleep(50);
      cluster.free("c");
      assert.is((await later).owner, cluster.owner("c"));
      const bound = client.acquire("d", { bind: true, ttlMs: 60_000, waitMs: 10 });
      assert.instance(await rejection(bound), TooManyWaitsError);
    });
  });

  test("time spent queueing for a connection counts towards waitMs", async () => {
    await withClient({ maxWaitConnections: 1 }, async ({ cluster, client }) => {
      for (const key of ["a", "b"]) cluster.occupy(key);
      const before = rejection(client.acquire("a", { waitMs: 400 }));
      await until("it waits", () => cluster.waiters("a") === 1);
      const startMs = performance.now();
      const thrown = await rejection(client.acquire("b", { waitMs: 500 }));
      const tookMs = performance.now() - startMs;

      assert.instance(thrown, NotAcquiredError);
      assert.ok(tookMs >= 499 && tookMs < 700, `${tookMs} ms`);
      await before;
    });
  });

  test("a holder can wait for a second lock while all wait connections wait for its first", async () => {
    await withClient({ maxWaitConnections: 1 }, async ({ cluster, client }) => {
      const waitMs = Infinity;
      cluster.occupy("inner");
      let done = 0;
      const work = async ({ owner }: Lock): Promise<void> =>
        client.withLock("inner", { waitMs, owner }, async () => {
          done += 1;
          return Promise.resolve();
        });
      const holder = await client.acquire("outer");
      const tasks = Array.from({ length: 5 }, async () =>
        client.withLock("outer", { waitMs }, work),
      );
      await until("a request waits", () => cluster.waiters("outer") === 1);
      tasks.push(work(holder).finally(async () => holder.release()));
      await until("the holder waits", () => cluster.waiters("inner") === 1);
      cluster.free("inner");
      await Promise.all(tasks);

      assert.is(done, 6);
    });
  });

  test("a shared lock can be upgraded while all wait connections are in use", async () => {
    await withClient({ maxWaitConnections: 1 }, async ({ cluster, client }) => {
      cluster.occupy("a");
      const stop = new AbortController();
      const waiting = rejection(client.acquire("a", { waitMs: Infinity, signal: stop.signal }));
      await until("it waits", () => cluster.waiters("a") === 1);
      const lock = await client.shared("b");
      await lock.upgrade({ waitMs: 1_000 });

      assert.is(lock.mode, "exclusive");
      stop.abort();
      await waiting;
    });
  });

  test("a lost reply while queueing for a connection does not release a later grant", async () => {
    await withClient({ maxWaitConnections: 1, nodes: 2 }, async ({ cluster, client }) => {
      cluster.occupy("a");
      await client.acquire("b", { bind: true, ttlMs: 60_000 });
      let asked = 0;
      cluster.fate = ({ args }) => {
        if (args[0] !== "LOCK.ACQUIRE") return "answered";
        asked += 1;
        return asked === 1 ? "reply-lost" : "answered";
      };
      const waiting = client.acquire("a", { waitMs: 3_000 });
      await until("it is asked for again", () => asked === 2);
      cluster.free("a");
      const lock = await waiting;
      await sleep(200);
      assert.is(cluster.owner("a"), lock.owner);
      assert.is(cluster.sent("LOCK.RELEASE").length, 0, "one that is late would take it away");

      const stop = new AbortController();
      cluster.fate = ({ args }) => {
        if (args[0] !== "LOCK.ACQUIRE") return "answered";
        stop.abort();
        return "reply-lost";
      };
      await rejection(client.acquire("c", { waitMs: 3_000, signal: stop.signal }));
      await until("what nobody wants is given back", () => cluster.owner("c") === null);
      assert.is(cluster.sent("LOCK.RELEASE").length, 1);
    });
  });

  test("a wait that times out while queueing for a connection releases its grant after the outage", async () => {
    const options = { maxWaitConnections: 1, requestTimeoutMs: 5_000 };
    await withClient(options, async ({ cluster, client }) => {
      cluster.occupy("a");
      const before = rejection(client.acquire("a", { waitMs: Infinity }));
      await until("it waits", () => cluster.waiters("a") === 1);
      cluster.fate = ({ args }) => {
        if (args[1] !== "b") return "answered";
        return cluster.owner("b") === null ? "reply-lost" : { error: "TRYAGAIN not now" };
      };
      const startMs = performance.now();
      const thrown = await rejection(client.acquire("b", { ttlMs: 60_000, waitMs: 10 }));
      assert.instance(thrown, UnavailableError);
      assert.ok(performance.now() - startMs < 2_000, "the caller has only its own time");
      await sleep(5 * PATIENCE.attemptTimeoutMs);
      assert.is.not(cluster.owner("b"), null);
      cluster.fate = () => "answered";

      await until("what nobody wants is given back", () => cluster.owner("b") === null);
      await client.close();
      await before;
    });
  });

  test("close() notifies holders, waits for their releases, cancels waits and rejects new requests", async () => {
    await withClient({}, async ({ cluster, client }) => {
      cluster.occupy("b");
      const lock = await client.acquire("a");
      const waiting = rejection(client.acquire("b", { waitMs: Infinity }));
      await until("it waits", () => cluster.waiters("b") === 1);
      const closed = Client.prototype.close.call(client);

      assert.instance(await waiting, ClientClosedError);
      assert.is((lock.signal.reason as LockLostError).reason, "client-closed");
      assert.is(cluster.owner("a"), lock.owner);
      assert.is(await lock.release(), true);
      await closed;
      assert.is(cluster.owner("a"), null);
      await until("nobody waits", () => cluster.waiters("b") === 0);
      assert.instance(await rejection(client.acquire("c")), ClientClosedError);
      assert.instance(await rejection(client.info("c")), ClientClosedError);
    });
  });
});

suite("client/lock: bound to the connection", (test) => {
  const bound = { bind: true, ttlMs: 0 } as const;

  test("a bound lock needs no lease, and its connection sends checks", async () => {
    const times = { sessionGraceMs: 150, attemptTimeoutMs: 1_000 };
    await withClient(times, async ({ cluster, client }) => {
      const lock = await client.acquire("a", bound);
      await sleep(400);

      assert.is(lock.signal.aborted, false);
      assert.ok(lock.remainingMs <= 150);
      assert.ok(cluster.sent("LOCK.CHECK").length >= 4);
      assert.is(cluster.sent("LOCK.RENEW").length, 0);
      assert.is(await lock.release(), true);
    });
  });

  test("a bound lock resumes its session on another node", async () => {
    await withClient({ nodes: 2, sessionGraceMs: 400 }, async ({ cluster, client }) => {
      const lock = await client.acquire("a", bound);
      const [opened] = cluster.sent("LOCK.SESSION");
      assert.is(opened?.node, 0);
      cluster.kill(0);
      await until("it is back", () => cluster.sent("LOCK.CHECK").some(({ node }) => node === 1));
      await sleep(500);

      assert.is(lock.signal.aborted, false);
      assert.is(cluster.sent("LOCK.SESSION").find(({ node }) => node === 1)?.args[1], "RESUME");
    });
  });

  test("a bound lock is lost when its node is silent for longer than the grace period", async () => {
    await withClient({ sessionGraceMs: 1_000 }, async ({ cluster, client }) => {
      const lock = await client.acquire("a", bound);
      cluster.fate = () => "silent";
      const startMs = performance.now();
      await until("it is lost", () => lock.signal.aborted);

      assert.ok(performance.now() - startMs <= 1_060);
      assert.is((lock.signal.reason as LockLostError).reason, "session-over");
      cluster.fate = () => "answered";
    });
  });

  test("a bound lock fails over from a partitioned node, and is lost if all nodes are partitioned", async () => {
    await withClient({ nodes: 2, sessionGraceMs: 400 }, async ({ cluster, client }) => {
      const lock = await client.acquire("a", bound);
      const cutOff = new Set([0]);
      // A partitioned node still answers commands that need no leader.
      cluster.fate = ({ node, args }) =>
        cutOff.has(node) && args[0]?.startsWith("LOCK.") === true
          ? { error: "CLUSTERDOWN no leader" }
          : "answered";
      await until("it is at the other node", () =>
        cluster.sent("LOCK.CHECK").some(({ node }) => node === 1),
      );
      await sleep(600);
      assert.is(lock.signal.aborted, false);

      cutOff.add(1);
      const startMs = performance.now();
      await until("it is lost", () => lock.signal.aborted);
      assert.ok(performance.now() - startMs <= PATIENCE.attemptTimeoutMs + 400 + 100);
      assert.is((lock.signal.reason as LockLostError).reason, "session-over");
    });
  });

  test("a bound lock counts as lost after the grace period, even before its timer fires", async () => {
    await withFakeCluster(1, async (cluster) => {
      let aheadMs = 0;
      const clock = { ...BOOTTIME, nowMs: () => performance.now() + aheadMs };
      const client = new ReleasingClient({ addresses: cluster.addresses, ...PATIENCE }, { clock });
      const lock = await client.acquire("a", { bind: true, ttlMs: 60_000 });
      lock.throwIfLost();
      aheadMs = 2_000;

      assert.is(lock.remainingMs, 0);
      assert.throws(() => {
        lock.throwIfLost();
      }, /session's grace period/);
      assert.is(lock.signal.reason?.reason, "session-over");
      await client.close();
    });
  });

  test("a bound lock is lost if its session cannot be resumed, or no longer holds it", async () => {
    for (const gone of ["LOCK.CHECK", "LOCK.SESSION"]) {
      await withClient({ nodes: 2, sessionGraceMs: 400 }, async ({ cluster, client }) => {
        const lock = await client.acquire("a", bound);
        cluster.fate = ({ args }) =>
          gone === "LOCK.SESSION" && args[1] === "RESUME"
            ? { error: "ERR no such session" }
            : "answered";
        if (gone === "LOCK.CHECK") cluster.occupy("a");
        cluster.kill(0);
        await until("it is lost", () => lock.signal.aborted);

        const reason = gone === "LOCK.CHECK" ? "not-holder" : "session-over";
        assert.is((lock.signal.reason as LockLostError).reason, reason);
      });
    }
  });
});

suite("client/lock: news of it", (test) => {
  test("a long-held lock subscribes to its events, and detects a break immediately", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const lock = await client.acquire("a", { ttlMs: 60_000 });
      await until("it listens", () => cluster.listeners("a") === 1);
      cluster.tell("a", { event: "broken", owner: "me", token: "77", slot: 1 });
      cluster.tell("a", { event: "queued", owner: "you", slot: 2 });
      cluster.tell("a", { event: "a word of later versions", token: String(lock.token) });
      cluster.tell("a", ["no message"]);
      await sleep(50);
      assert.is(lock.signal.aborted, false);
      cluster.breakLock("a", "enough");
      await until("it is lost", () => lock.signal.aborted);

      assert.is(lock.signal.reason?.reason, "broken");
      assert.is(lock.signal.reason?.said, "enough");
      assert.is(cluster.sent("LOCK.RENEW").length, 0);
      await until("nobody listens", () => cluster.listeners("a") === 0);
    });
  });

  test("a briefly held lock does not subscribe to its events", async () => {
    await withClient({}, async ({ cluster, client }) => {
      for (let round = 0; round < 20; round += 1) await (await client.acquire("a")).release();
      await sleep(200);

      // A stall of the machine may prolong a hold enough to cause one subscription.
      assert.ok(cluster.sent("subscribe").length <= 1);
      assert.is(cluster.listeners("a"), 0);
    });
  });

  test("a holder reads the lock's state to detect events from before its subscription", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const lock = await client.acquire("a", { ttlMs: 60_000 });
      cluster.occupy("a");
      await until("it is lost", () => lock.signal.aborted);

      assert.is(lock.signal.reason?.reason, "not-holder");
      assert.is(cluster.sent("LOCK.RENEW").length, 0);
    });
  });

  test("a subscription fails over from a killed or silent node, and reads the lock's state again", async () => {
    for (const how of ["killed", "silent"]) {
      await withClient({ nodes: 2 }, async ({ cluster, client }) => {
        const lock = await client.acquire("a", { ttlMs: 60_000 });
        const other = await client.acquire("b", { ttlMs: 60_000 });
        await until("it listens", () => cluster.listeners("a") + cluster.listeners("b") === 2);
        if (how === "killed") cluster.kill(0);
        else cluster.fate = ({ node }) => (node === 0 ? "silent" : "answered");
        cluster.occupy("b");
        await until("the other is lost", () => other.signal.aborted);
        const at = (): boolean => cluster.sent("subscribe").some(({ node }) => node === 1);
        await until("it listens elsewhere", at);
        await sleep(50);
        assert.is(lock.signal.aborted, false, how);
        cluster.breakLock("a", "");
        await until("it is lost", () => lock.signal.aborted);

        assert.is(lock.signal.reason?.reason, "broken", how);
        assert.is(cluster.sent("LOCK.RENEW").length, 0);
      });
    }
  });

  test("renewals detect a loss if the subscription is rejected", async () => {
    await withClient({}, async ({ cluster, client }) => {
      cluster.fate = ({ args }) =>
        args[0] === "subscribe" ? { error: "ERR unknown command" } : "answered";
      const lock = await client.acquire("a", { ttlMs: 600 });
      await until("it asks for messages", () => cluster.sent("subscribe").length > 0);
      cluster.occupy("a");
      await until("it is lost", () => lock.signal.aborted);

      assert.is(lock.signal.reason?.reason, "not-holder");
      assert.ok(cluster.sent("LOCK.RENEW").length > 0);
    });
  });

  test("a lock set is lost with any of its keys, and reports the revoke of any key", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const owner = "me";
      const one = await client.acquire("a", { owner, ttlMs: 60_000, reentrant: true });
      const two = await client.acquire("a", { owner, ttlMs: 60_000, reentrant: true });
      await until("they listen", () => cluster.listeners("a") === 1);
      await sleep(100);
      cluster.tell("a", {
        event: "revoked",
        token: String(one.token),
        reason: "gr\u00c3\u00bc\u00c3\u009fe",
      });
      await until("both hear", () => one.revoked.aborted && two.revoked.aborted);
      assert.is(one.revoked.reason?.said, "grüße");
      assert.is(one.revoked.reason?.code, "REVOKED");
      assert.is(one.signal.aborted, false);
      await one.release();
      cluster.breakLock("a", "");
      await until("the other is lost", () => two.signal.aborted);
      assert.is(one.signal.aborted, false);
    });
  });
});

suite("client/lock: another mode", (test) => {
  test("renewals omit the token while the reply to a granted upgrade is pending", async () => {
    await withClient({ attemptTimeoutMs: 2_000 }, async ({ cluster, client }) => {
      const lock = await client.shared("a", { ttlMs: 600 });
      cluster.fate = first(1, "LOCK.ACQUIRE", { answeredAfterMs: 1_500 });
      await lock.upgrade({ waitMs: 5_000 });

      assert.equal([lock.mode, lock.token, lock.signal.aborted], ["exclusive", 2n, false]);
      assert.ok(cluster.sent("LOCK.RENEW").length >= 3);
      await sleep(800);
      assert.is(lock.signal.aborted, false);
      assert.is(await lock.release(), true);
      assert.is(cluster.owner("a"), null);
    });
  });

  test("an upgrade that is retried after a lost reply gets the same grant", async () => {
    for (const waitMs of [0, 1_000]) {
      await withClient({ nodes: 2 }, async ({ cluster, client }) => {
        const lock = await client.shared("a", { owner: "me", reentrant: true, waitMs });
        cluster.fate = first(1, "LOCK.ACQUIRE", "reply-lost");
        await lock.upgrade({ waitMs });
        assert.equal([lock.mode, lock.token], ["exclusive", 2n]);
        cluster.fate = first(1, "LOCK.ACQUIRE", "reply-lost");
        await lock.downgrade();

        assert.equal([lock.mode, lock.token], ["shared", 2n]);
        assert.is(cluster.holds("a"), 1);
        assert.is(await lock.release(), true);
      });
    }
  });

  test("an upgrade does not adopt a grant that follows a loss, and withdraws it", async () => {
    for (const isGivenUp of [false, true]) {
      await withClient({}, async ({ cluster, client }) => {
        const lock = await client.shared("a", { ttlMs: 60_000 });
        const stop = new AbortController();
        cluster.fate = ({ args }) => {
          if (args[0] === "LOCK.ACQUIRE" && cluster.sent("LOCK.ACQUIRE").length === 2) {
            cluster.free("a");
            if (isGivenUp) stop.abort();
          }
          return "answered";
        };
        await rejection(lock.upgrade({ signal: stop.signal }));
        await until("the loss is reported", () => lock.signal.aborted);
        await client.close();

        assert.equal([lock.signal.reason?.reason, cluster.owner("a")], ["not-holder", null]);
      });
    }
  });

  test("a lock that is released as its upgrade begins is not acquired again", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const lock = await client.shared("a", { ttlMs: 60_000 });
      cluster.fate = first(1, "LOCK.CHECK", { answeredAfterMs: 100 });
      const upgrade = rejection(lock.upgrade());
      await until("the token is checked", () => cluster.sent("LOCK.CHECK").length > 0);
      assert.is(await lock.release(), true);

      assert.instance(await upgrade, TypeError);
      assert.is(cluster.owner("a"), null);
    });
  });

  test("an upgrade after a downgrade that never arrived keeps the token, and can be downgraded", async () => {
    await withClient({ requestTimeoutMs: 200 }, async ({ cluster, client }) => {
      const lock = await client.acquire("a", { ttlMs: 60_000 });
      cluster.fate = ({ args }) => (args[0] === "LOCK.ACQUIRE" ? "request-lost" : "answered");
      assert.instance(await rejection(lock.downgrade()), UnavailableError);
      cluster.fate = () => "answered";
      await lock.upgrade();
      await lock.downgrade();

      assert.equal([lock.mode, lock.token, lock.signal.aborted], ["shared", 1n, false]);
    });
  });

  test("an upgrade that cannot be confirmed fails, and release() frees its grant", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const lock = await client.shared("a", { ttlMs: 60_000 });
      cluster.fate = ({ args }) =>
        args[0] === "LOCK.CHECK" && cluster.sent("LOCK.ACQUIRE").length > 1
          ? { error: "NOPERM no" }
          : "answered";
      assert.instance(await rejection(lock.upgrade()), RefusedError);
      assert.equal([lock.mode, lock.signal.aborted], ["shared", false]);

      assert.is(await lock.release(), true);
      assert.is(cluster.owner("a"), null);
    });
  });

  test("an upgrade's wait ends with LockLostError if the shared lease expires", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const lock = await client.shared("a", { ttlMs: 300 });
      cluster.fate = () => "silent";
      const thrown = await rejection(lock.upgrade({ waitMs: 60_000 }));

      assert.instance(thrown, LockLostError);
      assert.is((thrown as LockLostError).reason, "lease-over");
      assert.is(lock.signal.reason, thrown);
      cluster.fate = () => "answered";
    });
  });

  test("a downgrade of a lost lock reports the loss, and acquires nothing", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const lock = await client.acquire("a", { ttlMs: 60_000 });
      cluster.free("a");
      const thrown = await rejection(lock.downgrade());

      assert.is((thrown as LockLostError).reason, "not-holder");
      assert.is(lock.signal.reason, thrown);
      await until("it is free", () => cluster.owner("a") === null);
    });
  });
});

suite("client/withLock", (test) => {
  test("withLock returns the callback's result, and releases the lock even if the callback throws", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const result = await client.withLock("a", {}, async (lock) => {
        assert.is(cluster.owner("a"), lock.owner);
        return Promise.resolve(7);
      });
      assert.is(result, 7);
      assert.is(cluster.owner("a"), null);

      const failure = new Error("the work fails");
      assert.is(
        await rejection(client.withLock("a", {}, async () => Promise.reject(failure))),
        failure,
      );
      assert.is(cluster.owner("a"), null);
    });
  });

  test("a release that is refused changes neither the result nor the error of the work", async () => {
    await withClient({}, async ({ cluster, client }) => {
      cluster.fate = first(Infinity, "LOCK.RELEASE", { error: "OOM command not allowed" });
      assert.is(await client.withLock("a", {}, async () => Promise.resolve(7)), 7);

      const failure = new Error("the work fails");
      const failing = client.withLock("b", {}, async () => Promise.reject(failure));
      assert.is(await rejection(failing), failure);
    });
  });

  test("withLock rejects if the lock was lost, even if the callback did not notice", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const work = client.withLock("a", { ttlMs: 60_000 }, async () => {
        cluster.occupy("a");
        return Promise.resolve(7);
      });
      assert.instance(await rejection(work), LockLostError);

      const late = client.withLock("b", { ttlMs: 60, renew: false }, async (_, signal) => {
        await until("the signal", () => signal.aborted);
        return 7;
      });
      assert.instance(await rejection(late), LockLostError);
      assert.is(cluster.sent("LOCK.RELEASE").length, 1, "its lease has ended it");
    });
  });

  test("a lost reentrant lock is released only after the callback has ended", async () => {
    const terms = { owner: "me", reentrant: true } as const;
    const short = { ...terms, ttlMs: 100, renew: false } as const;
    await withClient({}, async ({ cluster, client }) => {
      const inner: Lock[] = [];
      const work = client.withLock("a", short, async (_, signal) => {
        inner.push(await client.acquire("a", { ...terms, ttlMs: 30_000 }));
        await until("the signal", () => signal.aborted);
        await sleep(50);
        assert.is(cluster.holds("a"), 2);
      });
      assert.instance(await rejection(work), LockLostError);
      assert.is(cluster.holds("a"), 1);

      for (const lock of inner) assert.is(await lock.release(), true);
      assert.is(cluster.owner("a"), null);
    });
  });

  test("a lost reentrant hold still counts until it is released", async () => {
    const terms = { owner: "me", reentrant: true } as const;
    await withClient({}, async ({ cluster, client }) => {
      const lost = await client.acquire("a", { ...terms, ttlMs: 100, renew: false });
      const one = await client.acquire("a", { ...terms, ttlMs: 30_000 });
      await until("it is lost", () => lost.signal.aborted);
      cluster.fate = first(1, "LOCK.ACQUIRE", "request-lost");
      const two = await client.acquire("a", terms);
      assert.is(cluster.holds("a"), 3);

      for (const lock of [lost, one, two]) assert.is(await lock.release(), true);
      assert.is(cluster.owner("a"), null);
    });
  });

  test("the release of a lost lock takes nothing from a later grant of its owner", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const terms = { owner: "me", reentrant: true } as const;
      const lost = await client.acquire("a", { ...terms, ttlMs: 60, renew: false });
      await until("it is over", () => cluster.owner("a") === null);
      const later = await client.acquire("a", terms);
      const given = new AbortController();
      cluster.fate = first(1, "LOCK.ACQUIRE", "reply-lost");
      const asked = rejection(client.acquire("a", { ...terms, signal: given.signal }));
      await until("it is granted", () => cluster.holds("a") === 2);
      given.abort();
      await asked;
      await until("it is taken back", () => cluster.holds("a") === 1);

      assert.is(await lost.release(), false);
      assert.is(cluster.holds("a"), 1);
      assert.is(await later.release(), true);
    });
  });

  test("a lost reentrant lock can be released while the client closes", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const terms = { owner: "me", reentrant: true } as const;
      const lost = await client.acquire("a", { ...terms, ttlMs: 100, renew: false });
      await client.acquire("a", { ...terms, ttlMs: 30_000 });
      await until("it is lost", () => lost.signal.aborted);
      await client.close();

      assert.is(cluster.owner("a"), null);
    });
  });
});

suite("client/elect", (test) => {
  test("a leader that cannot renew stops before the end of its lease, by the margin it chose", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const election = client.elect("leader", { candidate: "one", ttlMs: 400, stopMs: 130 });
      const leadership = await election.campaign();
      assert.is(leadership.epoch, 1n);
      cluster.fate = ({ args }) => (args[0] === "LOCK.RENEW" ? "silent" : "answered");
      // Timers fire in deadline order, however late this process is scheduled.
      await sleep(cluster.endsMs("leader") - 130 - performance.now());

      assert.is(leadership.signal.aborted, true);
      assert.is(leadership.remainingMs, 0);
    });
  });

  test("lead() returns the result of work that ended as the leader, even if resigning fails", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const election = client.elect("leader", { candidate: "one", ttlMs: 400 });
      const taken = election.lead(async () => {
        cluster.occupy("leader");
        return Promise.resolve(7);
      });
      assert.instance(await rejection(taken), LockLostError);
      cluster.free("leader");

      const cutOff = (): void => {
        cluster.fate = () => "silent";
      };
      const late = election.lead(async (_, signal) => {
        cutOff();
        await until("the signal", () => signal.aborted);
      });
      assert.instance(await rejection(late), LockLostError);
      cluster.fate = () => "answered";
      cluster.free("leader");

      const failure = new Error("the work fails");
      const failing = election.lead(async () => {
        cutOff();
        return Promise.reject(failure);
      });
      assert.is(await rejection(failing), failure);
      cluster.fate = () => "answered";
      cluster.free("leader");

      const done = election.lead(async () => {
        cutOff();
        return Promise.resolve(7);
      });
      assert.is(await done, 7, "the lease ends by itself");
      cluster.fate = () => "answered";
    });
  });

  test("a resigning leader stops before the next one starts with a higher epoch", async () => {
    await withClient({}, async ({ cluster, client }) => {
      const one = await client.elect("leader", { candidate: "same" }).campaign();
      const next = client.elect("leader", { candidate: "same" }).campaign();
      await until("the next waits", () => cluster.waiters("leader") === 1);
      const heldAtAbort: (string | null)[] = [];
      one.signal.addEventListener("abort", () => {
        heldAtAbort.push(cluster.owner("leader"));
      });
      await one.resign();
      const two = await next;

      assert.match(heldAtAbort[0] ?? "", /^same:/);
      assert.is((one.signal.reason as LockLostError).reason, "resigned");
      assert.ok(two.epoch > one.epoch);
      assert.throws(() => {
        one.throwIfLost();
      }, /resigned/);
    });
  });
});
