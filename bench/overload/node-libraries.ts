/** One hold with each Node.js library of the overload benchmark, with its default settings. */
import { randomUUID } from "node:crypto";
import type { Redis } from "ioredis";
import { Mutex } from "redis-semaphore";
import Redlock from "redlock5";
import type { HolderEvent } from "./results.ts";

interface Holder {
  readonly redis: Redis;
  readonly key: string;
  /** Call this after the grant. It settles when the lock is to be released. */
  hold(): Promise<unknown>;
  report(event: HolderEvent): void;
}

/** Rejects if the acquisition or the release fails. */
export type Turn = (holder: Holder) => Promise<void>;

/** The default of redis-semaphore. The others have none. */
const LEASE_MS = 10_000;

/** Reports a failed renewal, which would otherwise end the process as an unhandled rejection. */
class ReportingMutex extends Mutex {
  onFailure = (): void => undefined;

  override _refresh(): Promise<boolean> {
    return super._refresh().catch(() => (this.onFailure(), true));
  }
}

export const NODE_LIBRARIES: Readonly<Record<string, Turn>> = {
  async redlock({ redis, key, hold, report }) {
    let isLost = false;
    await new Redlock([redis])
      .using([key], LEASE_MS, {}, async (signal) => {
        await hold();
        isLost = signal.aborted;
      })
      .finally(() => isLost && report("lost"));
  },

  async "redis-semaphore"({ redis, key, hold, report }) {
    const mutex = new ReportingMutex(redis, key, { onLockLost: () => undefined });
    mutex.onFailure = () => report("refused");
    await mutex.acquire();
    await hold();
    // The release does not say whether the lock was still held.
    if (!mutex.isAcquired || !(await mutex._refresh())) report("lost");
    await mutex.release();
  },

  async "LOCK.ACQUIRE"({ redis, key, hold, report }) {
    const owner = randomUUID();
    if ((await redis.call("LOCK.ACQUIRE", key, owner, LEASE_MS)) === null) return;
    const renew = (): void =>
      void redis.call("LOCK.RENEW", key, owner, LEASE_MS).catch(() => report("refused"));
    const timer = setInterval(renew, LEASE_MS / 3);
    await hold();
    clearInterval(timer);
    if ((await redis.call("LOCK.RELEASE", key, owner)) !== 1) report("lost");
  },
};
