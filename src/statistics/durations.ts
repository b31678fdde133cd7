/** A histogram of whole milliseconds, with four buckets per doubling. Nodes rely on each other to use the same buckets. */
import type { Millis } from "../base/ids.ts";

/** About 37 hours. Longer durations share the last bucket. */
const BUCKETED_MS_MAX = 2 ** 27 - 1;

/** Durations below this have a bucket each. */
const EXACT_MS = 8;

export interface DurationData {
  readonly counts: readonly number[];
  readonly longestMs: Millis;
}

export class Durations implements DurationData {
  /** Ends with the last bucket in use. */
  readonly counts: number[] = [];
  longestMs: Millis = 0;

  /** Returns the durations that were recorded between two readings of a histogram's counts. */
  static between(before: readonly number[], after: readonly number[]): DurationData {
    const counts = after.map((count, bucket) => Math.max(0, count - (before[bucket] ?? 0)));
    const last = counts.findLastIndex((count) => count > 0);
    return { counts, longestMs: Math.max(0, middleMsOf(last)) };
  }

  get count(): number {
    return this.counts.reduce((sum, count) => sum + count, 0);
  }

  record(durationMs: Millis): void {
    if (durationMs > this.longestMs) this.longestMs = durationMs;
    const ms = Math.max(0, Math.min(durationMs, BUCKETED_MS_MAX)) | 0;
    const shift = 29 - Math.clz32(ms);
    this.#addTo(ms < EXACT_MS ? ms : 4 * shift + (ms >> shift), 1);
  }

  add({ counts, longestMs }: DurationData): void {
    this.longestMs = Math.max(this.longestMs, longestMs);
    for (let bucket = 0; bucket < counts.length; bucket += 1)
      this.#addTo(bucket, counts[bucket] as number);
  }

  /** Estimates a quantile to within 13%. Returns null if nothing was recorded. */
  quantileMs(share: number): Millis | null {
    const { count: total } = this;
    let rank = Math.ceil(share * total);
    if (rank === total) return total === 0 ? null : this.longestMs;
    const bucket = this.counts.findIndex((count) => (rank -= count) <= 0);
    return Math.min(this.longestMs, middleMsOf(bucket));
  }

  /** Estimates how many durations were at most `limitMs`. */
  countUpTo(limitMs: Millis): number {
    const { counts } = this;
    return counts.reduce((sum, count, at) => (middleMsOf(at) <= limitMs ? sum + count : sum), 0);
  }

  #addTo(bucket: number, count: number): void {
    const { counts } = this;
    while (counts.length <= bucket) counts.push(0);
    counts[bucket] = (counts[bucket] as number) + count;
  }
}

/** The durations of all locks since the node started. */
export class TotalDurations extends Durations {
  sumMs: Millis = 0;

  override record(durationMs: Millis): void {
    super.record(durationMs);
    this.sumMs += durationMs;
  }
}

function middleMsOf(bucket: number): Millis {
  return bucket < EXACT_MS ? bucket : (4.5 + (bucket % 4)) * 2 ** ((bucket >> 2) - 1);
}
