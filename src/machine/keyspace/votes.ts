/**
 * Finds the votes for a lock.
 *
 * The Redlock port of each node shows its own database, and a client holds a lock once a majority of its ports has its
 * key. A *vote* is such a key: a string with a lease.
 */
import type { ClientIdentity } from "../../base/identity/client-identity.ts";
import type { Millis } from "../../base/ids.ts";
import { DATABASES } from "../../base/limits.ts";
import type { Ending } from "../locks/keyspace-port.ts";
import { isLock, lockOf } from "../locks/lock-facts.ts";
import type { LockTable } from "../locks/lock-table.ts";
import { isRedlockDatabase } from "../namespace.ts";
import type { Item } from "./item.ts";
import { isDue } from "./item.ts";
import type { VoteStore } from "./redlock-votes.ts";
import type { WriteLimits } from "./write-limits.ts";

/** The part of the keyspace that turns votes into locks. */
export interface TallyHost extends VoteStore {
  readonly limits: WriteLimits;
  readonly locks: LockTable;
  lookup(db: number, key: string): Item | null;
  create(db: number, key: string, value: string, deadlineMs: Millis, client: ClientIdentity): void;
  update(item: Item, value: string, deadlineMs: Millis): void;
  extend(item: Item, deadlineMs: Millis): void;
  remove(item: Item, ending: Ending): void;
  displace(item: Item, ending: Ending): void;
}

/** True for a key that LOCK.ACQUIRE has granted. On a Redlock port it is a lock of that port, and not a vote. */
export function isPortLock(item: Item): boolean {
  const lock = lockOf(item);
  return lock !== null && (lock.exclusiveHolder !== null || lock.sharedHolders !== null);
}

/** Only strings are votes, because other types do not use the same owner name on every port. */
export function isVote(item: Item): boolean {
  return item.deadlineMs !== 0 && item.content === null && isLock(item) && !isPortLock(item);
}

/** Returns the votes for a key, including overdue ones. */
export function votesOf(keyspace: VoteStore, key: string, owner?: string): Item[] {
  const votes: Item[] = [];
  for (let db = DATABASES; isRedlockDatabase(db); db += 1) {
    const item = keyspace.hasKeysIn(db) ? keyspace.database(db).get(key) : undefined;
    if (item !== undefined && isVote(item) && (owner ?? item.value) === item.value)
      votes.push(item);
  }
  return votes;
}

export function liveVotesOf(keyspace: VoteStore, key: string, owner?: string): Item[] {
  return votesOf(keyspace, key, owner).filter((vote) => !isDue(vote, keyspace.nowMs));
}

/** Returns the votes for the value that has the most. */
export function mostAgreeing(votes: readonly Item[]): readonly Item[] {
  let most: readonly Item[] = [];
  for (const { value } of votes) {
    if (value === most[0]?.value) continue;
    const agreeing = votes.filter((vote) => vote.value === value);
    if (agreeing.length > most.length) most = agreeing;
  }
  return most;
}

export function nthLatest(
  votes: readonly Item[],
  time: "deadlineMs" | "writtenMs",
  n: number,
): Millis {
  return votes.map((vote) => vote[time]).sort((a, b) => b - a)[n - 1] ?? 0;
}

/**
 * A client extends its votes one by one, but only one of those writes is reported as a renewal: the first after which
 * `count` votes were written closer to the present than to the lock's previous event.
 */
export function completesRenewal(
  { nowMs }: VoteStore,
  lock: Item,
  votes: readonly Item[],
  count: number,
): boolean {
  const votedMs = nthLatest(votes, "writtenMs", count);
  return votedMs - lock.writtenMs > nowMs - votedMs;
}

/** Changes a lock's deadline without an event. Its `writtenMs` remains the time of its grant or last renewal. */
export function moveDeadline(keyspace: TallyHost, lock: Item, deadlineMs: Millis): void {
  const reportedMs = lock.writtenMs;
  keyspace.extend(lock, deadlineMs);
  lock.writtenMs = reportedMs;
  keyspace.locks.notifier.changed(lock.db, lock.key);
}
