/**
 * Checks that a client makes progress while the cluster is healthy and only the client's own connections are slow or
 * dropped. The random programs cannot check that, because they must accept failures.
 */
import type { Prng } from "../../../src/base/prng.ts";
import type { Client } from "../../../src/client/client.ts";
import { pause, within, type Clock } from "../../../src/client/clock.ts";
import { Violation } from "../checkers/checker.ts";
import type { Gateway } from "./sim-link.ts";

/** A twentieth of the default timeouts. */
export const DRILL_TIMEOUTS = {
  attemptTimeoutMs: 100,
  connectTimeoutMs: 100,
  requestTimeoutMs: 500,
};

const KEY = "drill";
const LONG = { ttlMs: 60_000, waitMs: Infinity };

/** The limit for noticing a dropped connection and repeating its request. */
const RECOVERY_MS = 800;

export interface DrillParts {
  /** A new client with {@link DRILL_TIMEOUTS}, behind `gateway`. */
  readonly client: Client;
  readonly gateway: Gateway;
  /** A client with healthy connections. */
  readonly rival: Client;
  readonly clock: Clock;
  readonly random: Prng;
}

const DRILLS: Readonly<Record<string, (parts: DrillParts) => Promise<void>>> = {
  "slow writes keep a lease": async ({ client, gateway, clock, random }) => {
    gateway.delayMs.write = random.between(110, 200);
    const options = { ttlMs: 500, waitMs: random.pick([0, 1_000]) };
    await client.withLock(KEY, options, async () => pause(clock, 1_000));
  },

  "a slow handshake gets through": async ({ client, gateway, random }) => {
    gateway.delayMs.handshake = random.between(110, 300);
    const lock = await client.acquire(KEY, { ...LONG, waitMs: random.pick([0, 1_000]) });
    await lock.release();
  },

  "a waiter whose connection is dropped gets the lock": async (parts) => {
    const { client, gateway, rival, clock, random } = parts;
    const held = await rival.acquire(KEY, LONG);
    const waiting = client.acquire(KEY, LONG);
    await pause(clock, random.between(30, 300));
    gateway.drop("blocked", random.pick([10, 5_000]));
    await pause(clock, random.between(1, 400));
    await held.release();
    await (await promptly(clock, waiting)).release();
  },

  "a watch whose connection is dropped sees the next change": async (parts) => {
    const { client, gateway, rival, clock } = parts;
    const changed = (async () => {
      for await (const { info } of client.watch(KEY)) if (info?.holders.length === 1) return;
    })();
    await pause(clock, 50);
    gateway.drop("blocked", 5_000);
    await rival.withLock(KEY, LONG, async () => promptly(clock, changed));
  },

  "a holder whose connections are dropped keeps its lock and its events": async (parts) => {
    const { client, gateway, rival, clock, random } = parts;
    await client.withLock(KEY, { ttlMs: 500, bind: random.chance(1, 2) }, async (lock) => {
      await pause(clock, random.between(60, 200));
      gateway.drop("all", 5_000);
      await pause(clock, 600);
      await rival.revoke(KEY);
      await promptly(clock, pause(clock, LONG.ttlMs, lock.revoked));
    });
  },

  "a dropped connection in the pool does not hide a free lock": async (parts) => {
    const { client, gateway, clock } = parts;
    const options = { ...LONG, waitMs: 50 };
    await (await client.acquire(KEY, options)).release();
    await pause(clock, 150);
    gateway.drop("all", 5_000);
    await (await client.acquire(KEY, options)).release();
  },

  "close leaves the lock of a handle taken until its release": async (parts) => {
    const { client, rival, clock, random } = parts;
    const lock = await client.acquire(KEY, { ...LONG, bind: random.chance(1, 2) });
    const closed = client.close();
    await pause(clock, random.between(1, 700));
    if (!lock.signal.aborted) throw new Error("the holder was not signalled");
    if (!(await rival.check(KEY, lock.token))) throw new Error("the lock was freed");
    await lock.release();
    await promptly(clock, closed);
  },

  "close lets the lock of a handle expire": async ({ client, rival, clock }) => {
    await client.acquire(KEY, { ttlMs: 300 });
    await promptly(clock, client.close());
    await (await promptly(clock, rival.acquire(KEY, LONG))).release();
  },
};

export async function runDrills(newParts: () => DrillParts): Promise<void> {
  for (const [rule, drill] of Object.entries(DRILLS)) {
    const parts = newParts();
    await drill(parts).catch((thrown: unknown) => {
      throw new Violation(rule, String(thrown));
    });
    await parts.client.close();
  }
}

async function promptly<T>(clock: Clock, work: Promise<T>): Promise<T> {
  return within(clock, work, RECOVERY_MS, () => new Error(`still waiting after ${RECOVERY_MS} ms`));
}
