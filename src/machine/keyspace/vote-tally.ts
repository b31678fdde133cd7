/**
 * Turns the votes on the Redlock ports (see `redlock-votes.ts`) into locks.
 *
 * When a quorum of votes agrees on a value, the tally creates a string key with that value in
 * `REDLOCK_LOCKS_DATABASE`. That key is an ordinary lock, so it has a token and events, and is stored, moved and rolled
 * back like any other. Only the tally writes it. The votes themselves are not locks.
 *
 * [V4] A lock gets its token when the quorum forms, and keeps it until the quorum is lost. Tokens therefore increase
 *      from holder to holder, in whatever order their votes were cast. A value that regains the quorum gets a new token.
 * [V5] A lock's lease ends when too few of its votes are left, so no write is needed to expire it.
 * [V6] Raising the quorum does not end a lock. Its holder may still use the shorter list of addresses.
 */
import type { ClientIdentity } from "../../base/client-identity.ts";
import type { Millis } from "../../base/ids.ts";
import { DATABASES, REDLOCK_LOCKS_DATABASE, REDLOCK_RECOUNT_MAX } from "../../base/limits.ts";
import { NameMap, NameSet } from "../../base/name-map.ts";
import type { EventRecorder } from "../event-recorder.ts";
import type { Ending } from "../locks/keyspace-port.ts";
import { isLock, lockOf } from "../locks/lock-facts.ts";
import type { LockTable } from "../locks/lock-table.ts";
import { isRedlockDatabase } from "../namespace.ts";
import type { Item } from "./item.ts";
import { isDue } from "./item.ts";
import type { VoteStore } from "./redlock-votes.ts";
import { leasedItems } from "./redlock-votes.ts";
import type { WriteLimits } from "./write-limits.ts";

/** The part of the keyspace that the tally uses. */
interface TallyHost extends VoteStore {
  readonly events: EventRecorder;
  readonly limits: WriteLimits;
  readonly locks: LockTable;
  lookup(db: number, key: string): Item | null;
  create(db: number, key: string, value: string, deadlineMs: Millis, client: ClientIdentity): void;
  update(item: Item, value: string, deadlineMs: Millis): void;
  extend(item: Item, deadlineMs: Millis): void;
  remove(item: Item, ending: Ending): void;
  displace(item: Item, ending: Ending): void;
}

/** The effect of the running operation on the votes for one key. */
interface Change {
  /** The number of votes that the holder had before. */
  readonly heldVotes: number;
  /** The event to report if the holder has lost the quorum. */
  ending: Ending;
}

export class VoteTally {
  readonly #keyspace: TallyHost;
  /** The keys whose Redlock votes must be recounted. Empty between operations. */
  readonly #changed = new NameMap<Change>();
  /** The keys that the running operation may have locked through both the main port and the Redlock ports. */
  readonly #created = new NameSet();

  constructor(keyspace: TallyHost) {
    this.#keyspace = keyspace;
  }

  /** The number of votes that make a lock. It is 0, and nothing is counted, until a leader has logged it. */
  get quorum(): number {
    return Number(this.#keyspace.documents.get("redlock-quorum"));
  }

  get isSettled(): boolean {
    return this.#changed.size === 0 && this.#created.size === 0;
  }

  /** True if any Redlock database has a key. */
  get hasVotes(): boolean {
    for (let db = DATABASES; isRedlockDatabase(db); db += 1) {
      if (this.#keyspace.hasKeysIn(db)) return true;
    }
    return false;
  }

  /** True if keys in this database count as votes towards a Redlock quorum, instead of being locks themselves. */
  counts(db: number): boolean {
    return isRedlockDatabase(db) && this.quorum > 0;
  }

  /** Sets the quorum, and counts the votes that were cast before there was one or that fell short of a higher one. */
  setQuorum(quorum: number): void {
    const keyspace = this.#keyspace;
    const before = this.quorum;
    if (quorum === before) return;
    keyspace.documents.set("redlock-quorum", String(quorum));
    if (before !== 0 && quorum > before) return;
    for (let db = DATABASES; isRedlockDatabase(db); db += 1) {
      if (!keyspace.hasKeysIn(db)) continue;
      let left = REDLOCK_RECOUNT_MAX;
      keyspace.database(db).rows.visitAfter(0, (item) => {
        this.changing(item);
        left -= 1;
        return left > 0 && this.#changed.size < REDLOCK_RECOUNT_MAX;
      });
    }
  }

  /** Call this before a key is changed or deleted. `ending` says how its present value ends, if it does. */
  changing({ db, key }: Pick<Item, "db" | "key">, ending?: Ending): void {
    if (!this.counts(db)) return;
    const known = this.#changed.get(key);
    if (known !== undefined) {
      known.ending = ending ?? known.ending;
      return;
    }
    const owner = this.#keyspace.database(REDLOCK_LOCKS_DATABASE).get(key)?.value;
    const heldVotes = owner === undefined ? 0 : this.#votesOf(key, owner).length;
    this.#changed.set(key, { heldVotes, ending: ending ?? "released" });
  }

  /**
   * Call this for each key of a slot move, after all have been added. A source of a lower feature level sends votes
   * without their lock. A lock that has arrived is not counted again, because a higher quorum would shorten it [M4].
   */
  arrived(item: Pick<Item, "db" | "key">): void {
    if (!this.counts(item.db)) return;
    if (this.#keyspace.database(REDLOCK_LOCKS_DATABASE).get(item.key) === undefined)
      this.changing(item);
  }

  /** Call this before a key is added to its database. */
  creating(item: Item): void {
    const { db, key } = item;
    if (db !== 0 && db !== REDLOCK_LOCKS_DATABASE) this.changing(item);
    else if (this.#isInUse(db === 0 ? REDLOCK_LOCKS_DATABASE : 0, key)) this.#created.add(key);
  }

  /** Call this before a database is flushed. */
  flushing(db: number): void {
    if (!this.counts(db)) return;
    this.#keyspace.database(REDLOCK_LOCKS_DATABASE).rows.visitAfter(0, ({ key }) => {
      this.changing({ db, key }, "released");
      return true;
    });
  }

  /** Call this after a rollback. */
  undone(): void {
    this.#changed.clear();
    this.#created.clear();
  }

  /** Deletes the votes of an owner whose lock was broken. */
  removeVotes(key: string, owner: string): void {
    for (const vote of this.#votesOf(key, owner)) this.#keyspace.remove(vote, "broken");
  }

  /** Brings the locks up to date with their votes. */
  settle(): void {
    if (this.isSettled) return;
    for (const [key, change] of this.#changed) this.#count(key, change);
    for (const key of this.#created) this.#reportConflict(key);
    this.undone();
  }

  #count(key: string, { heldVotes, ending }: Change): void {
    const keyspace = this.#keyspace;
    const { quorum } = this;
    const votes = this.#votesOf(key).filter((vote) => !isDue(vote, keyspace.nowMs));
    const leading = mostAgreeing(votes);
    const lock = keyspace.lookup(REDLOCK_LOCKS_DATABASE, key);
    if (lock !== null) {
      const own = votes.filter(({ value }) => value === lock.value);
      // Two values can have a quorum if it is less than a majority, as it is just after the cluster has shrunk.
      const isOutvoted = leading.length >= quorum && leading.length > own.length;
      const needed = Math.max(1, Math.min(quorum, heldVotes)); // [V6]
      if (own.length >= needed && !isOutvoted) {
        this.#updateLease(lock, own, Math.min(quorum, own.length));
        return;
      }
      keyspace.displace(lock, own.length >= needed ? "broken" : ending);
    }
    const vote = leading[quorum - 1];
    if (vote === undefined) return;
    const { value: owner, client } = vote;
    // Create no lock if memory is full; the next write to a vote tries again [K5]. A new vote has already been checked
    // for this space (`write-limits.ts`).
    if (keyspace.limits.checkValueNow(REDLOCK_LOCKS_DATABASE, key, null, owner.length) !== null)
      return;
    const deadlineMs = nthLatest(leading, "deadlineMs", quorum);
    keyspace.create(REDLOCK_LOCKS_DATABASE, key, owner, deadlineMs, client);
  }

  /**
   * A client extends its votes one by one, and several of those writes move the end of the lease [V5]. Only one of them
   * is reported as a renewal: the first after which a quorum of the votes was written closer to the present than to the
   * lock's previous event.
   */
  #updateLease(lock: Item, votes: readonly Item[], quorum: number): void {
    const keyspace = this.#keyspace;
    const deadlineMs = nthLatest(votes, "deadlineMs", quorum);
    if (deadlineMs === lock.deadlineMs) return;
    const reportedMs = lock.writtenMs;
    const votedMs = nthLatest(votes, "writtenMs", quorum);
    if (votedMs - reportedMs > keyspace.nowMs - votedMs) {
      keyspace.update(lock, lock.value, deadlineMs);
      return;
    }
    keyspace.extend(lock, deadlineMs);
    lock.writtenMs = reportedMs;
    keyspace.locks.notifier.changed(lock.db, lock.key);
  }

  /**
   * Reports a name that is locked through both the main port and the Redlock ports. They do not exclude each other, so
   * the lock can have two holders.
   */
  #reportConflict(key: string): void {
    if (this.#isInUse(0, key) && this.#isInUse(REDLOCK_LOCKS_DATABASE, key)) {
      this.#keyspace.events.redlockConflict(key);
    }
  }

  /** True if the lock is held or was recently broken. A Redis client is not notified of a break, and may carry on. */
  #isInUse(db: number, key: string): boolean {
    const keyspace = this.#keyspace;
    const item = keyspace.hasKeysIn(db) ? keyspace.database(db).get(key) : undefined;
    if (item !== undefined) return isLock(item) && !isDue(item, keyspace.nowMs);
    return (keyspace.locks.findAbsent(db, key)?.lastBreak ?? null) !== null;
  }

  /**
   * Returns the votes that can be counted, including overdue ones. Only strings qualify, because other types
   * do not use the same owner name on every port.
   */
  #votesOf(key: string, owner?: string): Item[] {
    return leasedItems(this.#keyspace, key).filter(
      (item) =>
        item.content === null &&
        isLock(item) &&
        !isPortLock(item) &&
        (owner === undefined || item.value === owner),
    );
  }
}

/** True for a key that LOCK.ACQUIRE has granted. On a Redlock port it is a lock of that port alone, and not a vote. */
export function isPortLock(item: Item): boolean {
  const lock = lockOf(item);
  return lock !== null && (lock.exclusiveHolder !== null || lock.sharedHolders !== null);
}

/** Returns the votes for the value that has the most. */
function mostAgreeing(votes: readonly Item[]): readonly Item[] {
  let most: readonly Item[] = [];
  for (const { value } of votes) {
    if (value === most[0]?.value) continue;
    const agreeing = votes.filter((vote) => vote.value === value);
    if (agreeing.length > most.length) most = agreeing;
  }
  return most;
}

function nthLatest(votes: readonly Item[], time: "deadlineMs" | "writtenMs", n: number): Millis {
  return votes.map((vote) => vote[time]).sort((a, b) => b - a)[n - 1] ?? 0;
}
