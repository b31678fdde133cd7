/** The tallies of one pattern on one node. Time is counted in whole minutes of the node's monotonic clock. */
import type { Millis } from "../base/ids.ts";
import { WATCHED_KEY_BYTES_MAX } from "../base/limits.ts";
import type { LeaseWarning } from "./lease-warning.ts";
import { LEASE_WARNINGS } from "./lease-warning.ts";
import { activityOf, Tally } from "./tally.ts";

/** Each window also includes the period that has begun. */
const RECENT_MINUTES = 5;
const HOUR_PERIODS = 6;
const PERIOD_MINUTES = 10;

export const EXAMPLES_MAX = 3;

/** For each warning, the keys that have last given evidence for it, newest first. */
export type Examples = Record<LeaseWarning, string[]>;

interface ClosedTally {
  /** The number of the minute or period. */
  readonly number: number;
  readonly tally: Tally;
}

export class PatternRow {
  readonly db: number;
  /** Null for the row of all other patterns. */
  readonly pattern: string | null;
  /** Receives the samples of this minute. */
  current = new Tally();
  /** Measures how busy the pattern is. It is halved in each period. */
  score = 0;
  /** The longest lease of any grant. A hold that lasts longer has been renewed. */
  longestLeaseMs: Millis = 0;
  /** The grants without a lease, which the next renewal may give them, as with `SETNX` and `EXPIRE`. */
  awaitedLeases = 0;
  /** True if the row is folded or configured, so that it takes names with different patterns of their own. */
  isMerged = false;
  /** True after a grant, or after a wait, which shows that a client takes the key for a lock. */
  hasLocks = false;
  /** Positive while the keys are deleted as locks are: once, and by their owner. See `late-deletes.ts`. */
  lockEvidence = 0;
  readonly examples: Examples = { late: [], "near-expiry": [], expiring: [] };
  /** The last minute with a plain SET. */
  #writtenMinute = -Infinity;
  #minute: number;
  #minutes: ClosedTally[] = [];
  #periods: ClosedTally[] = [];
  readonly #closedTotal = new Tally();

  constructor(db: number, pattern: string | null, minute: number) {
    this.db = db;
    this.pattern = pattern;
    this.#minute = minute;
  }

  /** True if only SET without a condition has created these keys in the last hour, so that they are no locks. */
  get isData(): boolean {
    return !this.hasLocks && this.#minute - this.#writtenMinute <= HOUR_PERIODS * PERIOD_MINUTES;
  }

  written(): void {
    this.#writtenMinute = this.#minute;
  }

  addExample(warning: LeaseWarning, key: string): void {
    const keys = this.examples[warning];
    if (key.length > WATCHED_KEY_BYTES_MAX || keys.includes(key)) return;
    if (keys.unshift(key) > EXAMPLES_MAX) keys.pop();
  }

  /** Closes the current tally, and forgets those that have left their window. */
  advanceTo(minute: number): void {
    const period = Math.floor(minute / PERIOD_MINUTES);
    const closedPeriod = Math.floor(this.#minute / PERIOD_MINUTES);
    const { current: tally } = this;
    if (activityOf(tally) > 0) {
      this.#minutes.push({ number: this.#minute, tally });
      this.#periods = merged(this.#periods, [
        { number: closedPeriod, tally: new Tally().add(tally) },
      ]);
      this.#closedTotal.add(tally);
      this.current = new Tally();
    }
    this.#minutes = this.#minutes.filter(({ number }) => number >= minute - RECENT_MINUTES);
    this.#periods = this.#periods.filter(({ number }) => number >= period - HOUR_PERIODS);
    this.score = Math.floor(this.score / 2 ** (period - closedPeriod));
    this.#minute = minute;
  }

  /** True if nothing has happened for an hour. */
  get isIdle(): boolean {
    return this.#periods.length === 0 && activityOf(this.current) === 0;
  }

  /** Takes over the windows of an evicted row. Both rows must be at the same minute. */
  absorb(other: PatternRow): void {
    this.current.add(other.current);
    this.#minutes = merged(this.#minutes, other.#minutes);
    this.#periods = merged(this.#periods, other.#periods);
  }

  /** Like {@link absorb}, for a row whose names belong to this pattern from now on. */
  succeed(other: PatternRow): void {
    this.absorb(other);
    this.score += other.score;
    this.longestLeaseMs = Math.max(this.longestLeaseMs, other.longestLeaseMs);
    this.awaitedLeases += other.awaitedLeases;
    this.hasLocks ||= other.hasLocks;
    this.lockEvidence += other.lockEvidence;
    this.#writtenMinute = Math.max(this.#writtenMinute, other.#writtenMinute);
    for (const warning of LEASE_WARNINGS)
      for (const key of other.examples[warning]) this.addExample(warning, key);
  }

  recent(): Tally {
    return this.#sumWithCurrent(this.#minutes);
  }

  hour(): Tally {
    return this.#sumWithCurrent(this.#periods);
  }

  /** The counts since the row was created. They never decrease. */
  total(): Tally {
    return new Tally().add(this.#closedTotal).add(this.current);
  }

  #sumWithCurrent(closed: readonly ClosedTally[]): Tally {
    return closed.reduce((sum, { tally }) => sum.add(tally), new Tally().add(this.current));
  }
}

function merged(own: readonly ClosedTally[], others: readonly ClosedTally[]): ClosedTally[] {
  const all = [...own];
  for (const other of others) {
    const same = own.find(({ number }) => number === other.number);
    if (same === undefined) all.push(other);
    else same.tally.add(other.tally);
  }
  return all.sort((a, b) => a.number - b.number);
}
