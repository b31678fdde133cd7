/** The hash data type. Fields are kept in insertion order. */
import { ELEMENT_OVERHEAD_BYTES } from "../../base/limits.ts";
import type { CollectionHolds } from "../locks/libraries/collection-hold.ts";
import type { Content, ContentChange } from "./value-type.ts";
import { purgeDeleted } from "./deleted-entries.ts";

/** Above this many fields, or this field length, OBJECT ENCODING reports `hashtable`, as Redis does by default. */
const LISTPACK_FIELDS_MAX = 128;
const LISTPACK_BYTES_MAX = 64;

export class Hash implements Content {
  readonly type = "hash";
  readonly eventKind = "h";
  readonly fields = new Map<string, string>();
  holds: CollectionHolds | null = null;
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
    return "listpack";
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
    return copy;
  }

  /** Returns the change in bytes from setting the field to `value`, or from deleting it if `value` is null. */
  growthOf(field: string, value: string | null): number {
    const size = (one: string | null | undefined): number =>
      typeof one === "string" ? field.length + one.length + ELEMENT_OVERHEAD_BYTES : 0;
    return size(value) - size(this.fields.get(field));
  }

  /** Sets a field, or deletes it if `value` is null. */
  put(field: string, value: string | null): ContentChange {
    const before = this.fields.get(field) ?? null;
    const growth = this.growthOf(field, value);
    if (value === null) this.#removals += 1;
    else if (before === null) this.#removals = purgeDeleted(this.fields, this.#removals);
    if (value === null) this.fields.delete(field);
    else this.fields.set(field, value);
    this.#bytes += growth;
    return { growth, element: field, undo: () => void this.put(field, before) };
  }
}
