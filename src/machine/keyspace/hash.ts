/** The hash data type. Fields are kept in insertion order. */
import type { Millis } from "../../base/ids.ts";
import { ELEMENT_OVERHEAD_BYTES, FIELD_LEASE_BYTES, LEASED_HASH_BYTES } from "../../base/limits.ts";
import type { CollectionHolds } from "../locks/libraries/collection-hold.ts";
import type { Content, ContentChange } from "./value-type.ts";
import { purgeDeleted } from "./deleted-entries.ts";
import type { FieldLease } from "./field-leases.ts";
import { decodeLease, encodeLease, FieldLeases } from "./field-leases.ts";

/** Above this many fields, or this field length, OBJECT ENCODING reports `hashtable`, as Redis does by default. */
const LISTPACK_FIELDS_MAX = 128;
const LISTPACK_BYTES_MAX = 64;

export class Hash implements Content {
  readonly type = "hash";
  readonly eventKind = "h";
  readonly fields = new Map<string, string>();
  holds: CollectionHolds | null = null;
  leases: FieldLeases | null = null;
  #bytes = 0;
  #removals = 0;

  static from(texts: readonly string[]): Hash | null {
    if (texts.length % 2 !== 0) return null;
    const hash = new Hash();
    for (let index = 0; index < texts.length; index += 2) {
      hash.put(texts[index] ?? "", texts[index + 1] ?? "");
    }
    return hash;
  }

  get size(): number {
    return this.fields.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  get encoding(): string {
    if (this.fields.size > LISTPACK_FIELDS_MAX) return "hashtable";
    for (const [field, value] of this.fields) {
      if (Math.max(field.length, value.length) > LISTPACK_BYTES_MAX) return "hashtable";
    }
    return this.leases === null ? "listpack" : "listpackex";
  }

  texts(): readonly string[] {
    const texts: string[] = [];
    for (const [field, value] of this.fields) texts.push(field, value);
    return texts;
  }

  copy(): Hash {
    const copy = new Hash();
    for (const [field, value] of this.fields) copy.fields.set(field, value);
    copy.#bytes = this.#bytes;
    if (this.leases === null) return copy;
    copy.leases = new FieldLeases();
    for (const [field, lease] of this.leases.all) copy.leases.put(field, lease);
    return copy;
  }

  /** Returns one text per field, in the order of {@link texts}. */
  encodeLeases(writtenMs: Millis): readonly string[] {
    return [...this.fields.keys()].map((field) =>
      encodeLease(this.leases?.all.get(field), writtenMs),
    );
  }

  /** The inverse of {@link encodeLeases}. Returns false for invalid texts. */
  decodeLeases(texts: readonly string[], writtenMs: Millis): boolean {
    this.leases = new FieldLeases();
    for (const [index, field] of [...this.fields.keys()].entries()) {
      const lease = decodeLease(texts[index] ?? "", writtenMs);
      if (lease === null && texts[index] !== "") return false;
      this.leases.put(field, lease);
    }
    return texts.length === this.size;
  }

  /** Returns 0 if the field is missing or has no TTL. */
  deadlineOf(field: string): Millis {
    return this.leases?.all.get(field)?.deadlineMs ?? 0;
  }

  /** Returns the memory that a TTL for each of the fields would add. It is not part of {@link bytes}. */
  leaseGrowthOf(fields: readonly string[]): number {
    const added = new Set(fields.filter((field) => this.deadlineOf(field) === 0)).size;
    return FIELD_LEASE_BYTES * added + (this.leases === null ? LEASED_HASH_BYTES : 0);
  }

  /** Sets or removes the TTL of a field, which must exist when the command ends. */
  setLease(field: string, lease: FieldLease | null): ContentChange {
    const isFirstLease = this.leases === null;
    const leases = (this.leases ??= new FieldLeases());
    const before = leases.put(field, lease);
    const undo = (): void => {
      leases.put(field, before);
      if (isFirstLease) this.leases = null;
    };
    return {
      growth: 0,
      element: field,
      undo,
      isFirstLease,
      isNewLease: before === null && lease !== null,
    };
  }

  /** Returns the change in bytes from setting the field to `value`, or from deleting it if `value` is null. */
  growthOf(field: string, value: string | null): number {
    const size = (one: string | null | undefined): number =>
      typeof one === "string" ? field.length + one.length + ELEMENT_OVERHEAD_BYTES : 0;
    return size(value) - size(this.fields.get(field));
  }

  /** Sets a field and keeps its TTL, or deletes both if `value` is null. For `ending`, see {@link ContentChange}. */
  put(field: string, value: string | null, ending?: ContentChange["ending"]): ContentChange {
    const before = this.fields.get(field) ?? null;
    const growth = this.growthOf(field, value);
    if (value === null) this.#removals += 1;
    else if (before === null) this.#removals = purgeDeleted(this.fields, this.#removals);
    if (value === null) this.fields.delete(field);
    else this.fields.set(field, value);
    this.#bytes += growth;
    const { leases } = this;
    const lease = value === null ? leases?.put(field, null) : null;
    const undo = (): void => {
      this.put(field, before);
      if (lease) leases?.put(field, lease);
    };
    return {
      growth,
      element: field,
      undo,
      before,
      after: value,
      ending: leases === null ? undefined : ending,
    };
  }
}
