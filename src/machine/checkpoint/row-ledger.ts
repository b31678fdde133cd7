/**
 * Allocates row IDs, and tracks which rows are stored on disk and which must be deleted at the next
 * checkpoint.
 *
 * Each checkpoint records the count and digest of the stored rows. Recovery uses them to detect missing rows,
 * which per-row checksums cannot reveal.
 */

/** The fingerprint (mark) of a row that is not stored. */
export const NOT_STORED = 0;

/** The fields that identify one stored version of a row. */
export interface RowVersion {
  readonly row: number;
  readonly tokenCounter: number;
  readonly deadlineMs: number;
  readonly writtenMs: number;
}

/**
 * Returns a row's *mark*: a 32-bit fingerprint that is never {@link NOT_STORED}. These fields
 * suffice, because writing a new value takes a new token, and rewriting the same value changes the
 * deadline or the write time.
 */
export function markOf({ row, tokenCounter, deadlineMs, writtenMs }: RowVersion): number {
  let hash = mix(0x2545f491, row);
  hash = mix(hash, tokenCounter);
  hash = mix(hash, deadlineMs);
  hash = mix(hash, writtenMs);
  hash = Math.imul(hash ^ (hash >>> 16), 0x45d9f3b);
  hash = (hash ^ (hash >>> 15)) | 0;
  return hash === NOT_STORED ? 1 : hash;
}

function mix(hash: number, value: number): number {
  const low = Math.imul(hash ^ (value | 0), 0x85ebca6b);
  const both = (low ^ (low >>> 13)) + Math.floor(value / 0x1_0000_0000);
  return Math.imul(both ^ (both >>> 16), 0xc2b2ae35);
}

export class RowLedger {
  /** The next row id; ids begin at 1, since a SCAN cursor of 0 means the beginning. */
  next = 1;
  #storedRows = 0;
  #storedDigest = 0;
  #removed: number[] = [];
  /** The fingerprints of the removed rows, in the same order. */
  #removedMarks: number[] = [];

  /** The number of rows on disk once all checkpoints taken so far have been written. */
  get storedRows(): number {
    return this.#storedRows;
  }

  /** The sum of the stored rows' fingerprints, modulo 2^32. It is independent of the write order. */
  get storedDigest(): number {
    return this.#storedDigest;
  }

  /** How many stored rows the next checkpoint must remove. */
  get removedSize(): number {
    return this.#removed.length;
  }

  /** Allocates a row id that is higher than all earlier ones. */
  take(): number {
    const row = this.next;
    this.next += 1;
    return row;
  }

  /** Records that a checkpoint writes a row. `before` is the fingerprint of the version that it replaces. */
  store(before: number, mark: number): void {
    if (before === NOT_STORED) this.#storedRows += 1;
    this.#storedDigest = (this.#storedDigest - before + mark) >>> 0;
  }

  /** Schedules a stored row for deletion in the next checkpoint. */
  remove(row: number, mark: number): void {
    this.#removed.push(row);
    this.#removedMarks.push(mark);
  }

  /** Undoes the most recent {@link remove}. */
  unremove(): void {
    this.#removed.pop();
    this.#removedMarks.pop();
  }

  /** Returns and clears the list of row ids to delete. */
  takeRemoved(): number[] {
    const taken = this.#removed;
    this.#storedRows -= taken.length;
    let digest = this.#storedDigest;
    for (const mark of this.#removedMarks) digest = (digest - mark) >>> 0;
    this.#storedDigest = digest;
    this.#removed = [];
    this.#removedMarks = [];
    return taken;
  }
}
