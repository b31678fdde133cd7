/** The tallies of one pattern on one node. Time is counted in whole minutes of the node's monotonic clock. */
import type { Millis } from "../base/ids.ts";
import { activityOf, Tally } from "./tally.ts";

/** Each window also includes the period that has begun. */
const RECENT_MINUTES = 5;
const HOUR_PERIODS = 6;
const PERIOD_MINUTES = 10;

interface ClosedTally {
  /** The number of the minute or period. */
  readonly number: number;
  readonly tally: Tally;
}

export class PatternRow {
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
  #minute: number;
  #minutes: ClosedTally[] = [];
  #periods: ClosedTally[] = [];
  readonly #closedTotal = new Tally();

  constructor(pattern: string | null, minute: number) {
    this.pattern = pattern;
    this.#minute = minute;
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
