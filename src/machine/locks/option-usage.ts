/** Counts the lock options of each database for the tenants' quotas. The counts are derived, and never stored. */
import { LOCK_RECORD_OVERHEAD_BYTES } from "../../base/limits.ts";
import { PerDatabase } from "../keyspace/per-database.ts";
import type { Lock } from "./lock-records.ts";
import { NO_OPTIONS } from "./lock-records.ts";

export class OptionUsage {
  readonly #counts = new PerDatabase(() => ({ keys: 0, bytes: 0 }));

  /** `keys` counts only free locks, because the key of a held lock counts already. */
  of(db: number): { readonly keys: number; readonly bytes: number } {
    return this.#counts.of(db);
  }

  /** Call this whenever a lock's options or item have changed, also in a rollback. */
  update(lock: Lock): void {
    const state = lock.options === NO_OPTIONS ? "none" : lock.item === null ? "free" : "held";
    if (state === lock.countedOptions) return;
    this.#count(lock, -1);
    lock.countedOptions = state;
    this.#count(lock, 1);
  }

  #count({ db, key, countedOptions }: Lock, sign: number): void {
    const counts = this.#counts.of(db);
    if (countedOptions === "free") counts.keys += sign;
    if (countedOptions !== "none") counts.bytes += sign * (LOCK_RECORD_OVERHEAD_BYTES + key.length);
  }
}
