/** A replica's fingerprints at its latest log indexes, for comparing reports that were delayed on their way. */
import type { LogIndex } from "../base/ids.ts";

/** About two seconds of the highest entry rate. The fingerprints take 16 KB per group. */
const KEPT_ENTRIES = 4096;

export class RecentFingerprints {
  readonly #ring = new Uint32Array(KEPT_ENTRIES);
  #first: LogIndex = Infinity;
  #last: LogIndex = -Infinity;

  /** A gap in the log indexes, as after a snapshot, discards the earlier fingerprints. */
  add(index: LogIndex, fingerprint: number | null): void {
    if (fingerprint === null) return;
    if (index !== this.#last + 1) this.#first = index;
    this.#last = index;
    this.#ring[index % KEPT_ENTRIES] = fingerprint;
  }

  at(index: LogIndex): number | undefined {
    const isKept = index >= this.#first && index <= this.#last && index > this.#last - KEPT_ENTRIES;
    return isKept ? this.#ring[index % KEPT_ENTRIES] : undefined;
  }
}
