/**
 * The locks for which requests are refused or queued. Each database has an equal share of a fixed number of them. Within
 * a share, a lock competes only with its _peers_: the locks of its pattern whose holds are also old, or also young.
 */
import type { Millis } from "../base/ids.ts";
import {
  CONTENDED_LOCKS_MAX,
  DATABASE_CONTENDED_LOCKS_MAX,
  WATCHED_KEY_BYTES_MAX,
} from "../base/limits.ts";
import type { LockSummary } from "../machine/locks/lock-summary.ts";
import { ContendedLock, worstFirst } from "./contended-lock.ts";

/** Early enough for a hold to show that it blocks others before it can be stuck. */
const OLD_MS: Millis = 20_000;

/** The part of a share that only old holds may enter. */
const RESERVED_SHARE = 1 / 8;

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

class DatabaseLocks extends Map<string, ContendedLock> {
  /** The locks that have entered since the last review, by {@link peersOf}. */
  readonly admitted = new Map<string, number>();
}

export class ContendedLocks {
  readonly #databases = new Map<number, DatabaseLocks>();

  find(db: number, key: string): ContendedLock | undefined {
    return this.#databases.get(db)?.get(key);
  }

  /**
   * Starts to follow a lock, unless its peers have taken as much room since the last {@link review} as is still free.
   * So a flood of new locks always leaves room for others. `heldMs` is the age of the oldest hold.
   */
  admit(
    name: LockName,
    pattern: string | null,
    heldMs: Millis,
    nowMs: Millis,
  ): ContendedLock | null {
    const { db, key } = name;
    const locks = this.#databases.get(db) ?? new DatabaseLocks();
    const peers = peersOf(pattern, heldMs);
    const admitted = locks.admitted.get(peers) ?? 0;
    const room = this.#share * (heldMs < OLD_MS ? 1 - RESERVED_SHARE : 1) - locks.size;
    if (key.length > WATCHED_KEY_BYTES_MAX || admitted >= room) return null;
    const lock = new ContendedLock(db, key, pattern, nowMs);
    locks.admitted.set(peers, admitted + 1);
    this.#databases.set(db, locks.set(key, lock));
    return lock;
  }

  of(db: number): ContendedLock[] {
    return [...(this.#databases.get(db)?.values() ?? [])];
  }

  all(): ContendedLock[] {
    return [...this.#databases.keys()].flatMap((db) => this.of(db));
  }

  /** Observes every lock. Then keeps only half of each share, so that new locks have room to show their rate. */
  review(source: LockSource, nowMs: Millis): void {
    const kept = this.#share >> 1;
    for (const [db, locks] of this.#databases) {
      locks.admitted.clear();
      for (const lock of locks.values()) {
        const summary = source.summary(lock);
        if (summary !== null) lock.observe(summary, nowMs);
        if (summary === null || lock.isOver) locks.delete(lock.key);
      }
      if (locks.size === 0) this.#databases.delete(db);
      if (locks.size <= kept) continue;
      for (const { key } of inTurns([...locks.values()]).slice(kept)) locks.delete(key);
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

function peersOf(pattern: string | null, heldMs: Millis): string {
  return `${heldMs < OLD_MS ? "young" : "old"} ${pattern ?? ""}`;
}

/** Returns the worst lock of each set of peers, then the second worst of each, and so on. */
function inTurns(locks: readonly ContendedLock[]): LockName[] {
  const turns = new Map<string, number>();
  return locks
    .map((lock) => {
      const report = lock.report();
      const heldMs = lock.holder?.heldMs ?? 0;
      // A stuck lock is among the oldest of its pattern, however seldom it is tried.
      const oldMs = heldMs < OLD_MS || lock.isQuiet ? 0 : heldMs;
      const urgency = report.warning === null ? oldMs : Number.MAX_SAFE_INTEGER;
      return { lock, report, urgency, peers: peersOf(lock.pattern, heldMs) };
    })
    .reverse()
    .sort((one, other) => other.urgency - one.urgency || worstFirst(one.report, other.report))
    .map(({ lock, peers }) => {
      const turn = turns.get(peers) ?? 0;
      turns.set(peers, turn + 1);
      return { lock, turn };
    })
    .sort((one, other) => one.turn - other.turn)
    .map(({ lock }) => lock);
}
