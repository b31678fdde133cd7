/** Counts the samples of the log entries that this node has proposed, by database and name pattern. */
import { Histogram, LOCK_BUCKETS } from "../base/histogram.ts";
import type { Millis } from "../base/ids.ts";
import type { LockSample, SampleKind } from "../machine/locks/lock-samples.ts";
import { LockSamples } from "../machine/locks/lock-samples.ts";
import { listingDatabase } from "../machine/namespace.ts";
import { SEEN } from "../machine/script/libraries/judgement.ts";
import type { ContendedLock } from "./contended-lock.ts";
import type { LockSource } from "./contended-locks.ts";
import { ContendedLocks } from "./contended-locks.ts";
import { ExpiredHolds } from "./expired-holds.ts";
import { FinishedHolds } from "./finished-holds.ts";
import { isLateDelete, rememberClient, weigh } from "./late-deletes.ts";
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
  /** The durations of all locks since the node started. */
  readonly waits = new Histogram(LOCK_BUCKETS);
  readonly holds = new Histogram(LOCK_BUCKETS);
  contended = new ContendedLocks();
  readonly #onError: (thrown: unknown) => void;
  readonly #configured: readonly string[];
  #table: PatternTable;
  readonly #expired = new ExpiredHolds();
  readonly #finished = new FinishedHolds();
  #nowMs: Millis;

  /**
   * `onError` receives the error of a bug, which discards the statistics and has no other effect. The glob patterns in
   * `configured` take precedence over those that are derived from the names.
   */
  constructor(
    nowMs: Millis,
    onError: (thrown: unknown) => void,
    configured: readonly string[] = [],
  ) {
    this.#nowMs = nowMs;
    this.#onError = onError;
    this.#configured = configured;
    this.#table = new PatternTable(minuteOf(nowMs), configured);
  }

  collect(): void {
    const { samples } = this;
    try {
      for (let index = 0; index < samples.length; index += 1) {
        const sample = samples.at(index);
        if (sample.kind === "shortened") index += this.#countShortening(index);
        else this.#count(sample);
      }
    } catch (thrown) {
      this.#fail(thrown);
    }
    samples.truncate(0);
  }

  /** Call this about once per second, with the monotonic time. */
  advanceTo(nowMs: Millis): void {
    const isNewMinute = minuteOf(nowMs) > minuteOf(this.#nowMs);
    this.#nowMs = Math.max(this.#nowMs, nowMs);
    try {
      if (isNewMinute) this.#table.advanceTo(minuteOf(nowMs));
    } catch (thrown) {
      this.#fail(thrown);
    }
  }

  /** Compares the contended locks with their state. Call it after {@link advanceTo}. */
  review(source: LockSource): void {
    try {
      for (const name of source.queued()) {
        const { db, key } = name;
        if (this.contended.find(db, key) !== undefined) continue;
        const heldMs = source.summary(name)?.holder?.heldMs ?? 0;
        this.contended.admit(name, this.rowOf(db, key)?.pattern ?? null, heldMs, this.#nowMs);
      }
      this.contended.review(source, this.#nowMs);
    } catch (thrown) {
      this.#fail(thrown);
    }
  }

  rowsOf(db: number): readonly PatternRow[] {
    return this.#table.rowsOf(db);
  }

  /** Returns the pattern under which a name is counted now. */
  patternOf(db: number, key: string): string {
    return this.#table.patternOf(db, key);
  }

  rowOf(db: number, key: string): PatternRow | null {
    return this.#table.find(db, key);
  }

  forget(db: number): void {
    this.#table.forget(db);
    this.contended.forget(db);
  }

  #fail(thrown: unknown): void {
    this.#table = new PatternTable(minuteOf(this.#nowMs), this.#configured);
    this.contended = new ContendedLocks();
    this.#onError(thrown);
  }

  /** Returns the number of following samples that belong to the same write. A new value is no new hold here. */
  #countShortening(index: number): number {
    const { samples } = this;
    const sample = samples.at(index);
    const kindAt = (offset: number): SampleKind | null => {
      const next = index + offset < samples.length ? samples.at(index + offset) : null;
      return next?.key === sample.key ? next.kind : null;
    };
    if (kindAt(1) === "broken" && kindAt(2) === "written") return 0;
    this.#count(sample);
    return kindAt(1) === "renewed" ? 1 : kindAt(1) === "broken" && kindAt(2) === "acquired" ? 2 : 0;
  }

  #count(sample: LockSample): void {
    const { kind, key, elapsedMs, spanMs } = sample;
    const db = listingDatabase(sample.db);
    if (kind === "deleted-absent" || kind === "deleted-foreign") {
      const row = this.#table.find(db, key);
      if (row?.isData === false && isLateDelete(this.#expired, row, sample)) countLate(row, key);
      return;
    }
    if (kind === "missed" && !this.#expired.take(db, key, sample.owner)) return;
    const weight = kind === "missed" ? LATE_WEIGHT : kind === "written" ? 0 : 1;
    const row = this.#table.rowFor(db, key, weight);
    if (kind === "written") {
      if (row.pattern !== null) row.written();
      weigh(row, "stray");
      return;
    }
    if (kind === "acquired" || kind === "waited" || kind === "timed-out") row.hasLocks = true;
    if (row.isData) {
      row.score -= weight;
      return;
    }
    const tally = row.current;
    switch (kind) {
      case "acquired":
        tally.grants += 1;
        if (spanMs === 0) row.awaitedLeases += 1;
        else countLease(row, spanMs);
        return;
      case "released":
        tally.released += 1;
        if (sample.isOwnerChecked) tally.seen |= SEEN.ownerChecked;
        this.#countEnd(row, sample, elapsedMs);
        weigh(row, "released");
        if (spanMs > 0 && elapsedMs > NEAR_EXPIRY_SHARE * spanMs && spanMs <= row.longestLeaseMs) {
          tally.nearExpiry += 1;
          row.addExample("near-expiry", key);
        }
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
        this.#countExpiry(row, sample);
        return;
      case "broken":
      case "lost":
        tally[kind] += 1;
        this.#countEnd(row, sample, elapsedMs);
        return;
      case "waited":
        tally.waits.record(elapsedMs);
        this.waits.record(elapsedMs);
        return;
      case "refused":
        tally.refused += 1;
        this.#follow(row, sample)?.refused(sample.owner, this.#nowMs);
        return;
      case "shortened":
        tally.shortened += 1;
        this.#finished.add(db, sample);
        this.contended.find(db, key)?.ended(elapsedMs);
        return;
      case "consumed":
        this.contended.find(db, key)?.ended(elapsedMs);
        weigh(row, "stray");
        return;
      case "missed":
        tally.seen |= SEEN.ownerChecked;
        countLate(row, key);
        return;
      case "timed-out":
        tally.timedOut += 1;
        this.#follow(row, sample)?.queued(0, this.#nowMs);
        return;
      case "deadlock":
        tally.deadlocked += 1;
    }
  }

  #countExpiry(row: PatternRow, sample: LockSample): void {
    const { db, current: tally } = row;
    const { key, elapsedMs, spanMs } = sample;
    this.#expired.add(db, key, sample.owner);
    const finishedMs = this.#finished.lengthOf(db, sample);
    if (finishedMs !== undefined) {
      tally.released += 1;
      this.#countEnd(row, sample, finishedMs);
      weigh(row, "released");
      return;
    }
    tally.expired += 1;
    this.#countEnd(row, sample, spanMs === 0 ? elapsedMs : Math.min(elapsedMs, spanMs));
    rememberClient(this.#expired, db, sample);
    weigh(row, "expired");
    row.addExample("expiring", key);
  }

  /** Takes the sample of a failed request. A finished hold is meant to refuse it. */
  #follow({ db, pattern }: PatternRow, sample: LockSample): ContendedLock | null {
    if (this.#finished.lengthOf(db, sample) !== undefined) return null;
    const { contended } = this;
    const { key, elapsedMs } = sample;
    return contended.find(db, key) ?? contended.admit({ db, key }, pattern, elapsedMs, this.#nowMs);
  }

  #countEnd(row: PatternRow, { kind, key, spanMs }: LockSample, heldMs: Millis): void {
    row.current.holds.record(heldMs);
    this.holds.record(heldMs);
    const lock = this.contended.find(row.db, key);
    if (kind === "released") lock?.released(heldMs, spanMs > row.longestLeaseMs);
    lock?.ended(heldMs);
  }
}

function minuteOf(nowMs: Millis): number {
  return Math.floor(nowMs / MINUTE_MS);
}

function countLate(row: PatternRow, key: string): void {
  row.current.late += 1;
  row.addExample("late", key);
}

function countLease(row: PatternRow, leaseMs: Millis): void {
  row.current.voteForLease(leaseMs, 1);
  if (leaseMs > row.longestLeaseMs) row.longestLeaseMs = leaseMs;
}
