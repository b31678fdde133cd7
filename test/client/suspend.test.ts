/** The state of a lease right after a machine suspend, before any timer fires or any request is sent. */
import { createRequire, syncBuiltinESMExports } from "node:module";
import type * as Os from "node:os";
import * as assert from "uvu/assert";
import { BOOTTIME } from "../../src/client/clock.ts";
import { signalByClock } from "../../src/client/signals.ts";
import type { LockLostError } from "../../src/client/errors.ts";
import { Lease } from "../../src/client/holding/lease.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";

const os = createRequire(import.meta.url)("node:os") as typeof Os;

/** Simulates a suspend of Linux: all system clocks except the monotonic one advance by `ms`. */
function suspend(ms: number): void {
  const { now } = Date;
  const { uptime } = os;
  Date.now = () => now() + ms;
  os.uptime = () => uptime() + ms / 1000;
  syncBuiltinESMExports();
}

/** Creates a self-renewing lease, and exposes its requests and its abort signal. */
function held(ttlMs: number): {
  lease: Lease;
  signal: AbortSignal;
  sent: number[];
  losses: string[];
} {
  const sent: number[] = [];
  const losses: string[] = [];
  const abort = new AbortController();
  const lease = new Lease(
    BOOTTIME,
    {
      keys: ["job"],
      ttlMs,
      renews: true,
      driftRatio: 0.001,
      stopMs: 0,
      maxHoldMs: Infinity,
      renew: async (askedMs) => {
        sent.push(askedMs);
        return Promise.resolve({ sentMs: BOOTTIME.nowMs(), remainingMs: askedMs });
      },
      longest: async () => Promise.resolve(Infinity),
      lost: (error: LockLostError) => {
        losses.push(error.reason);
        abort.abort(error);
      },
    },
    { sentMs: BOOTTIME.nowMs(), remainingMs: ttlMs },
  );
  const signal = signalByClock(abort, () => {
    lease.check();
  });
  return { lease, signal, sent, losses };
}

suite("client/suspend", (_test, linuxTest) => {
  linuxTest("a lease that expired during a suspend counts as lost at the first check", () => {
    const questions: readonly ((lock: ReturnType<typeof held>) => boolean)[] = [
      ({ lease }) => lease.remainingMs() === 0,
      ({ lease }) =>
        throws(() => {
          lease.throwIfLost();
        }),
      ({ signal }) => signal.aborted,
      ({ signal }) =>
        throws(() => {
          signal.throwIfAborted();
        }),
    ];
    for (const isLost of questions) {
      const lock = held(60_000);
      assert.is(isLost(lock), false);

      suspend(61_000);

      assert.is(isLost(lock), true, isLost.toString());
      assert.equal(lock.sent, []);
      lock.lease.stop();
    }
  });

  linuxTest(
    "a lease that expired during a suspend is reported on resume, and is not renewed",
    async () => {
      const before = timers();
      const { losses, sent, signal } = held(60_000);

      suspend(61_000);
      await until("the loss is reported", () => losses.length > 0, 500);

      assert.equal(losses, ["lease-over"]);
      assert.equal(sent, []);
      // The job of `paxlock exec` has no time left to stop.
      const { lateMs } = signal.reason as LockLostError;
      assert.ok(lateMs > 900 && lateMs < 5_000, `${lateMs} ms`);
      assert.is(timers(), before, "nothing keeps the process");
    },
  );

  linuxTest(
    "a lease that outlasts a suspend keeps its remaining time, and is renewed when due",
    async () => {
      const { lease, losses, sent } = held(60_000);

      suspend(30_000);
      const leftMs = lease.remainingMs();
      await until("the lease is renewed", () => sent.length > 0, 500);

      assert.ok(leftMs > 28_000 && leftMs <= 30_000, `${leftMs} ms`);
      assert.equal(losses, []);
      assert.equal(sent, [60_000]);
      lease.stop();
    },
  );
});

/** Timers that keep this process alive. */
function timers(): number {
  return process.getActiveResourcesInfo().filter((name) => name === "Timeout").length;
}

function throws(call: () => void): boolean {
  try {
    call();
    return false;
  } catch {
    return true;
  }
}
