/** A client for tests that leave locks behind. The production client's `close()` would wait for their release. */
import { Client } from "../../src/client/client.ts";
import type { Election, ElectionOptions } from "../../src/client/election.ts";
import type { Lock, LockSet } from "../../src/client/lock.ts";
import type { AcquireOptions } from "../../src/client/options.ts";

export class ReleasingClient extends Client {
  readonly #cleanups: (() => Promise<unknown>)[] = [];

  override async acquire(key: string, options: AcquireOptions = {}): Promise<Lock> {
    const lock = await super.acquire(key, options);
    const isLeft = (): boolean => lock.remainingMs > 0 || options.reentrant === true;
    this.#cleanups.push(async () => isLeft() && lock.release());
    return lock;
  }

  override async acquireAll(keys: readonly string[], options?: AcquireOptions): Promise<LockSet> {
    const locks = await super.acquireAll(keys, options);
    this.#cleanups.push(async () => locks.release());
    return locks;
  }

  override elect(key: string, options: ElectionOptions): Election {
    const election = super.elect(key, options);
    this.#cleanups.push(async () => election.resign());
    return election;
  }

  override async close(): Promise<void> {
    const cleanups = this.#cleanups.splice(0).map(async (cleanUp) => cleanUp());
    await Promise.all([Promise.allSettled(cleanups), super.close()]);
  }
}
