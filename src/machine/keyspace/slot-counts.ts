/** The number of keys in each hash slot of one database. These counts are not replicated. */
import type { SlotRange } from "../../base/slots/hash-slot.ts";
import { hashSlot } from "../../base/slots/hash-slot.ts";

export interface KeyCounts {
  readonly keys: number;
  /** The keys that have a deadline. */
  readonly withDeadline: number;
}

/** Stores only the slots that have keys, because there is one instance for each database of each group. */
export class SlotCounts {
  readonly #slots = new Map<number, { keys: number; withDeadline: number }>();

  /** Adds to both counts of the key's slot; the numbers may be negative. */
  add(key: string, keys: number, withDeadline: number): void {
    const slot = hashSlot(key);
    const counts = this.#slots.get(slot) ?? { keys: 0, withDeadline: 0 };
    counts.keys += keys;
    counts.withDeadline += withDeadline;
    if (counts.keys === 0 && counts.withDeadline === 0) this.#slots.delete(slot);
    else this.#slots.set(slot, counts);
  }

  in({ first, last }: SlotRange): KeyCounts {
    const total = { keys: 0, withDeadline: 0 };
    for (const [slot, { keys, withDeadline }] of this.#slots) {
      if (slot < first || slot > last) continue;
      total.keys += keys;
      total.withDeadline += withDeadline;
    }
    return total;
  }
}
