/** Holds one record for each key that the running operation has changed. A lock script changes one key, and needs no map. */
import { NameMap } from "../../../base/collections/name-map.ts";

export class PendingKeys<T extends { readonly db: number; readonly key: string }> {
  /** True until the first {@link add} after {@link clear}. A getter would add a call to every request. */
  isEmpty = true;
  #first: T | null = null;
  /** A long-lived map would keep its cleared entries alive until V8's next full collection. */
  #others: NameMap<T> | null = null;

  get(db: number, key: string): T | undefined {
    const first = this.#first;
    return first?.db === db && first.key === key ? first : this.#others?.get(`${db} ${key}`);
  }

  /** The key must not have a record. */
  add(record: T): T {
    if (this.isEmpty) this.#first = record;
    else (this.#others ??= new NameMap()).set(`${record.db} ${record.key}`, record);
    this.isEmpty = false;
    return record;
  }

  delete(record: T): void {
    if (record === this.#first) this.#first = null;
    else this.#others?.delete(`${record.db} ${record.key}`);
  }

  /** Visits the records in the order in which they were added. */
  forEach(visit: (record: T) => void): void {
    if (this.#first !== null) visit(this.#first);
    if (this.#others !== null) for (const record of this.#others.values()) visit(record);
  }

  clear(): void {
    this.isEmpty = true;
    this.#first = null;
    this.#others = null;
  }
}
