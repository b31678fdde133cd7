/** Counts the samples of the log entries that this node has proposed, by database and name pattern. */
import type { Millis } from "../base/ids.ts";
import type { LockSample } from "../machine/locks/lock-samples.ts";
import { LockSamples } from "../machine/locks/lock-samples.ts";
import { listingDatabase } from "../machine/namespace.ts";
import { ExpiredHolds } from "./expired-holds.ts";
import type { PatternRow } from "./pattern-row.ts";
import { PatternTable } from "./pattern-table.ts";

const MINUTE_MS = 60_000;

/** A hold is near its expiry once it has used this share of its lease. */
const NEAR_EXPIRY_SHARE = 0.8;

/** The score of a late release. It wins a rarely used pattern a row in a full table. */
const LATE_WEIGHT = 32;

export class LockCollector {
  /** The state machines of all groups fill this buffer. Call {@link collect} after each slice. */
  readonly samples = new LockSamples();
  readonly #onError: (thrown: unknown) => void;
  /** Indexed by database. */
  #tables: (PatternTable | undefined)[] = [];
  readonly #expired = new ExpiredHolds();
  #minute: number;

  /** `onError` receives the error of a bug, which discards the statistics and has no other effect. */
  constructor(nowMs: Millis, onError: (thrown: unknown) => void) {
    this.#minute = Math.floor(nowMs / MINUTE_MS);
    this.#onError = onError;
  }

  collect(): void {
    const { samples } = this;
    try {
      for (let index = 0; index < samples.length; index += 1) this.#count(samples.at(index));
    } catch (thrown) {
      this.#fail(thrown);
    }
    samples.truncate(0);
  }

  /** Call this about once per second, with the monotonic time. */
  advanceTo(nowMs: Millis): void {
    const minute = Math.floor(nowMs / MINUTE_MS);
    if (minute <= this.#minute) return;
    this.#minute = minute;
    try {
      for (const table of this.#tables) table?.advanceTo(minute);
    } catch (thrown) {
      this.#fail(thrown);
    }
  }

  rowsOf(db: number): readonly PatternRow[] {
    return this.#tables[db]?.rows ?? [];
  }

  forget(db: number): void {
    this.#tables[db] = undefined;
  }

  #fail(thrown: unknown): void {
    this.#tables = [];
    this.#onError(thrown);
  }

  #count(sample: LockSample): void {
    const { kind, key, elapsedMs, spanMs } = sample;
    const db = listingDatabase(sample.db);
    if (kind === "missed" && !this.#expired.take(db, key, sample.owner)) return;
    const table = (this.#tables[db] ??= new PatternTable(this.#minute));
    const row = table.rowFor(key, kind === "missed" ? LATE_WEIGHT : 1);
    const tally = row.current;
    switch (kind) {
      case "acquired":
        tally.grants += 1;
        if (spanMs === 0) row.awaitedLeases += 1;
        else countLease(row, spanMs);
        return;
      case "released":
        tally.released += 1;
        tally.holds.record(elapsedMs);
        if (spanMs > 0 && elapsedMs > NEAR_EXPIRY_SHARE * spanMs && spanMs <= row.longestLeaseMs)
          tally.nearExpiry += 1;
        return;
      case "renewed":
        if (row.awaitedLeases === 0 || spanMs === 0) tally.renewals += 1;
        else {
          row.awaitedLeases -= 1;
          countLease(row, spanMs - elapsedMs);
          row.longestLeaseMs = Math.max(row.longestLeaseMs, spanMs);
        }
        return;
      case "expired":
        tally.expired += 1;
        tally.holds.record(spanMs === 0 ? elapsedMs : Math.min(elapsedMs, spanMs));
        this.#expired.add(db, key, sample.owner);
        return;
      case "broken":
      case "lost":
        tally[kind] += 1;
        tally.holds.record(elapsedMs);
        return;
      case "waited":
        tally.waits.record(elapsedMs);
        return;
      case "refused":
        tally.refused += 1;
        return;
      case "shortened":
        tally.shortened += 1;
        return;
      case "missed":
        tally.late += 1;
        return;
      case "timed-out":
        tally.timedOut += 1;
        return;
      case "deadlock":
        tally.deadlocked += 1;
    }
  }
}

function countLease(row: PatternRow, leaseMs: Millis): void {
  row.current.voteForLease(leaseMs, 1);
  if (leaseMs > row.longestLeaseMs) row.longestLeaseMs = leaseMs;
}
