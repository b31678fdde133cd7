/** The number of keys in each hash slot of one database. Not part of the state. */
import type { SlotRange } from "../../base/hash-slot.ts";
import { HASH_SLOTS, hashSlot } from "../../base/hash-slot.ts";

export interface KeyCounts {
  readonly keys: number;
  /** The keys that have a deadline. */
  readonly withDeadline: number;
}

export class SlotCounts {
  readonly #keys = new Int32Array(HASH_SLOTS);
  readonly #withDeadline = new Int32Array(HASH_SLOTS);

  /** Adds to both counts of the key's slot; the numbers may be negative. */
  add(key: string, keys: number, withDeadline: number): void {
    const slot = hashSlot(key);
    this.#keys[slot] = (this.#keys[slot] ?? 0) + keys;
    this.#withDeadline[slot] = (this.#withDeadline[slot] ?? 0) + withDeadline;
  }

  in(range: SlotRange): KeyCounts {
    return { keys: sum(this.#keys, range), withDeadline: sum(this.#withDeadline, range) };
  }
}

function sum(counts: Int32Array, { first, last }: SlotRange): number {
  let total = 0;
  for (let slot = first; slot <= last; slot += 1) total += counts[slot] ?? 0;
  return total;
}
