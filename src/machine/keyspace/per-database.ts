/** Holds one lazily created value per database, so that iteration skips the many databases that are never used. */
import { assert } from "../../base/assert.ts";
import { STATE_DATABASES } from "../../base/limits.ts";

export class PerDatabase<T> {
  readonly #make: () => T;
  readonly #byNumber: (T | null)[] = Array.from({ length: STATE_DATABASES }, () => null);
  #inUse: readonly T[] = [];

  constructor(make: () => T) {
    this.#make = make;
  }

  of(db: number): T {
    return this.#byNumber[db] ?? this.#add(db);
  }

  /** True when anybody has asked for it. Nothing that replicas agree on may depend on that: a read is enough. */
  isInUse(db: number): boolean {
    return (this.#byNumber[db] ?? null) !== null;
  }

  /** Those that somebody has asked for, in the order of their databases. */
  get inUse(): readonly T[] {
    return this.#inUse;
  }

  /** Puts another one in the place of that of a database. */
  replace(db: number, by: T): void {
    assert(db >= 0 && db < STATE_DATABASES, "there is such a database");
    this.#byNumber[db] = by;
    this.#inUse = this.#byNumber.filter((one) => one !== null);
  }

  #add(db: number): T {
    const made = this.#make();
    this.replace(db, made);
    return made;
  }
}
