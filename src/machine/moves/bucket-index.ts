/**
 * Indexes records by the slot buckets of their keys. Unlike `KeyedRows`, it allows several keys per record. The index
 * is built on first use, and is not part of the replicated state.
 */
import type { KeySlot } from "../../base/slots/key-slots.ts";
import { keySlot, namespaceOf } from "../../base/slots/key-slots.ts";
import { BUCKET_SLOTS } from "../keyspace/keyed-rows.ts";

export function bucketOf(slot: KeySlot): number {
  return Math.floor(slot / BUCKET_SLOTS);
}

export class BucketIndex<T extends { readonly db: number }> {
  readonly #all: () => Iterable<T>;
  readonly #keysOf: (record: T) => readonly string[];
  #buckets: Map<number, Set<T>> | null = null;
  /** The number of records in each namespace. */
  readonly #counts: number[] = [];

  constructor(all: () => Iterable<T>, keysOf: (record: T) => readonly string[]) {
    this.#all = all;
    this.#keysOf = keysOf;
  }

  add(record: T): void {
    if (this.#buckets === null) return;
    for (const bucket of this.#bucketsOf(record, 1)) {
      this.#buckets.set(bucket, (this.#buckets.get(bucket) ?? new Set<T>()).add(record));
    }
  }

  remove(record: T): void {
    if (this.#buckets === null) return;
    for (const bucket of this.#bucketsOf(record, -1)) {
      const records = this.#buckets.get(bucket);
      if (records?.delete(record) === true && records.size === 0) this.#buckets.delete(bucket);
    }
  }

  hasAnyIn(namespace: number): boolean {
    this.#build();
    return (this.#counts[namespace] ?? 0) > 0;
  }

  /** Returns the records in a bucket. Do not rely on their order, which can differ between replicas. */
  in(bucket: number): Iterable<T> {
    this.#build();
    return this.#buckets?.get(bucket) ?? [];
  }

  #build(): void {
    if (this.#buckets !== null) return;
    this.#buckets = new Map();
    for (const record of this.#all()) this.add(record);
  }

  #bucketsOf(record: T, delta: number): number[] {
    const namespace = namespaceOf(record.db);
    this.#counts[namespace] = (this.#counts[namespace] ?? 0) + delta;
    return this.#keysOf(record).map((key) => bucketOf(keySlot(record.db, key)));
  }
}
