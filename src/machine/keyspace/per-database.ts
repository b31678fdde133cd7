/** Holds one lazily created value per database, so that iteration skips the many databases that are never used. */
import { assert } from "../../base/assert.ts";
import { STATE_DATABASES } from "../../base/limits.ts";

export class PerDatabase<T> {
  readonly #make: (db: number) => T;
  readonly #byNumber = new Array<T | null>(STATE_DATABASES).fill(null);
  /** The values created so far, by database. It saves the most frequent callers the call of {@link of}. */
  readonly created: readonly (T | null)[] = this.#byNumber;
  #inUse: readonly T[] = [];

  constructor(make: (db: number) => T) {
    this.#make = make;
  }

  of(db: number): T {
    return this.#byNumber[db] ?? this.#add(db);
  }

  /**
   * True if the database's value has been created. Even a local read creates it, so replicated state must not
   * depend on the result.
   */
  isInUse(db: number): boolean {
    return (this.#byNumber[db] ?? null) !== null;
  }

  /** The values created so far, in database order. */
  get inUse(): readonly T[] {
    return this.#inUse;
  }

  /** Replaces the value of a database. */
  replace(db: number, by: T): void {
    assert(db >= 0 && db < STATE_DATABASES, "there is such a database");
    this.#byNumber[db] = by;
    this.#inUse = this.#byNumber.filter((one) => one !== null);
  }

  #add(db: number): T {
    const made = this.#make(db);
    this.replace(db, made);
    return made;
  }
}
