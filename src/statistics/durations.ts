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
    if (bucket < EXACT_MS) return bucket;
    const middleMs = (4.5 + (bucket % 4)) * 2 ** ((bucket >> 2) - 1);
    return Math.min(this.longestMs, middleMs);
  }

  #addTo(bucket: number, count: number): void {
    const { counts } = this;
    while (counts.length <= bucket) counts.push(0);
    counts[bucket] = (counts[bucket] as number) + count;
  }
}
