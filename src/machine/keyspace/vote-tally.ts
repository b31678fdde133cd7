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
 */
import { DATABASES, REDLOCK_LOCKS_DATABASE, REDLOCK_RECOUNT_MAX } from "../../base/limits.ts";
import { NameMap, NameSet } from "../../base/name-map.ts";
import type { EventRecorder } from "../event-recorder.ts";
import type { Ending } from "../locks/keyspace-port.ts";
import { countQuorum } from "../legacy/quorum-locks.ts";
import { isLock } from "../locks/lock-facts.ts";
import { isRedlockDatabase } from "../namespace.ts";
import type { Item } from "./item.ts";
import { isDue } from "./item.ts";
import type { TallyHost } from "./votes.ts";
import { votesOf } from "./votes.ts";

type Host = TallyHost & { readonly events: EventRecorder };

/** The effect of the running operation on the votes for one key. */
interface Change {
  /** The number of votes that the holder had before. */
  readonly heldVotes: number;
  /** The event to report if the holder has lost the quorum. */
  ending: Ending;
}

export class VoteTally {
  readonly #keyspace: Host;
  /** The keys whose Redlock votes must be recounted. Empty between operations. */
  readonly #changed = new NameMap<Change>();
  /** The keys that the running operation may have locked through both the main port and the Redlock ports. */
  readonly #created = new NameSet();

  constructor(keyspace: Host) {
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
    const heldVotes = owner === undefined ? 0 : votesOf(this.#keyspace, key, owner).length;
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
    for (const vote of votesOf(this.#keyspace, key, owner)) this.#keyspace.remove(vote, "broken");
  }

  /** Brings the locks up to date with their votes. */
  settle(): void {
    if (this.isSettled) return;
    for (const [key, change] of this.#changed)
      countQuorum(this.#keyspace, key, this.quorum, change);
    for (const key of this.#created) this.#reportConflict(key);
    this.undone();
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
}
