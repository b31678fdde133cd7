/** The TTLs of the fields of one hash. */
import type { HeapItem } from "../../base/collections/heap.ts";
import { Heap, NOT_IN_HEAP } from "../../base/collections/heap.ts";
import type { Millis } from "../../base/ids.ts";
import { FIELD_LEASE_BYTES, LEASED_HASH_BYTES } from "../../base/limits.ts";
import { purgeDeleted } from "./deleted-entries.ts";

export interface FieldLease {
  /** The last group time at which the field is valid. */
  readonly deadlineMs: Millis;
  /** The TTL when it was set. A restore or abandon needs it to choose a write freeze [R1]. */
  readonly lengthMs: Millis;
}

interface LeasedField extends FieldLease, HeapItem {
  readonly field: string;
}

function endsBefore(a: LeasedField, b: LeasedField): boolean {
  return a.deadlineMs < b.deadlineMs || (a.deadlineMs === b.deadlineMs && a.field < b.field);
}

export class FieldLeases {
  readonly #byField = new Map<string, LeasedField>();
  readonly #byDeadline = new Heap<LeasedField>(endsBefore);
  #checksum = 0;
  #removals = 0;

  /** The memory that the leases count against the limits. */
  get bytes(): number {
    return LEASED_HASH_BYTES + FIELD_LEASE_BYTES * this.#byField.size;
  }

  /** The 32-bit sum of the deadlines, for the group's fingerprint. */
  get checksum(): number {
    return this.#checksum;
  }

  /** The order can differ between replicas. */
  get all(): ReadonlyMap<string, FieldLease> {
    return this.#byField;
  }

  /** The earliest deadline, or Infinity. */
  get nextDeadlineMs(): Millis {
    return this.#byDeadline.peek()?.deadlineMs ?? Infinity;
  }

  /** Returns the field that expires first, or null unless it is due. The comparison is strict, as in `isDue`. */
  firstDue(nowMs: Millis): string | null {
    const first = this.#byDeadline.peek();
    return first !== null && nowMs > first.deadlineMs ? first.field : null;
  }

  /** Sets or removes a field's lease, and returns the previous one. */
  put(field: string, lease: FieldLease | null): FieldLease | null {
    const before = this.#byField.get(field) ?? null;
    const change = ((lease?.deadlineMs ?? 0) | 0) - ((before?.deadlineMs ?? 0) | 0);
    this.#checksum = (this.#checksum + change) | 0;
    if (before !== null) this.#byDeadline.remove(before);
    if (lease === null) {
      if (this.#byField.delete(field)) this.#removals += 1;
      return before;
    }
    if (before === null) this.#removals = purgeDeleted(this.#byField, this.#removals);
    const { deadlineMs, lengthMs } = lease;
    const leased = { field, deadlineMs, lengthMs, heapIndex: NOT_IN_HEAP };
    this.#byField.set(field, leased);
    this.#byDeadline.push(leased);
    return before;
  }
}

/**
 * Encodes a lease for a row. The deadline is stored relative to the key's `writtenMs`, so a slot move shifts it together
 * with the key.
 */
export function encodeLease(lease: FieldLease | undefined, writtenMs: Millis): string {
  return lease === undefined ? "" : `${lease.deadlineMs - writtenMs} ${lease.lengthMs}`;
}

/** The inverse of {@link encodeLease}. Returns null for a field without a lease and for invalid text. */
export function decodeLease(text: string, writtenMs: Millis): FieldLease | null {
  const [, deadline, length] = /^(-?\d+) (\d+)$/.exec(text) ?? [];
  if (deadline === undefined) return null;
  return { deadlineMs: Math.max(1, writtenMs + Number(deadline)), lengthMs: Number(length) };
}
