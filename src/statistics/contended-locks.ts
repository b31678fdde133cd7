/** The locks for which requests are refused or queued. Each database has an equal share of a fixed number of them. */
import type { Millis } from "../base/ids.ts";
import {
  CONTENDED_LOCKS_MAX,
  DATABASE_CONTENDED_LOCKS_MAX,
  WATCHED_KEY_BYTES_MAX,
} from "../base/limits.ts";
import type { LockSummary } from "../machine/locks/lock-summary.ts";
import { ContendedLock, worstFirst } from "./contended-lock.ts";

export interface LockName {
  readonly db: number;
  readonly key: string;
}

/** The state of the groups that this node leads. */
export interface LockSource {
  /** Returns null if the lock belongs to another group. */
  summary(name: LockName): LockSummary | null;
  /** Returns some of the locks that have a queue. Successive calls cover all of them. */
  queued(): readonly LockName[];
}

export class ContendedLocks {
  readonly #databases = new Map<number, Map<string, ContendedLock>>();

  find(db: number, key: string): ContendedLock | undefined {
    return this.#databases.get(db)?.get(key);
  }

  /** Returns null if there is no room until the next {@link review}. */
  lockFor(db: number, key: string, nowMs: Millis): ContendedLock | null {
    const known = this.find(db, key);
    if (known !== undefined) return known;
    const locks = this.#databases.get(db) ?? new Map<string, ContendedLock>();
    if (key.length > WATCHED_KEY_BYTES_MAX || locks.size >= this.#share) return null;
    const lock = new ContendedLock(db, key, nowMs);
    this.#databases.set(db, locks.set(key, lock));
    return lock;
  }

  of(db: number): ContendedLock[] {
    return [...(this.#databases.get(db)?.values() ?? [])];
  }

  all(): ContendedLock[] {
    return [...this.#databases.keys()].flatMap((db) => this.of(db));
  }

  /** Observes every lock. Then keeps only the worse half of each share, so that new locks have room to show their rate. */
  review(source: LockSource, nowMs: Millis): void {
    for (const { db, key } of source.queued()) this.lockFor(db, key, nowMs);
    const kept = this.#share >> 1;
    for (const [db, locks] of this.#databases) {
      for (const lock of locks.values()) {
        const summary = source.summary(lock);
        if (summary !== null) lock.observe(summary, nowMs);
        if (summary === null || lock.isOver) locks.delete(lock.key);
      }
      if (locks.size === 0) this.#databases.delete(db);
      if (locks.size <= kept) continue;
      const reports = Array.from(locks.values(), (lock) => lock.report());
      // Among equals the newer ones stay, so that old elections cannot keep out every other queue.
      for (const { key } of reports.reverse().sort(worstFirst).slice(kept)) locks.delete(key);
    }
  }

  forget(db: number): void {
    this.#databases.delete(db);
  }

  get #share(): number {
    const even = Math.floor(CONTENDED_LOCKS_MAX / this.#databases.size);
    return Math.min(even, DATABASE_CONTENDED_LOCKS_MAX);
  }
}
