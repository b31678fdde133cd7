/**
 * Remembers the holds whose last write has cut their lease short. That is how ShedLock ends a job that must keep its
 * lock for a minimum time, so the expiry of such a hold is a release. A later renewal changes the deadline, and with it
 * the hold's name here.
 */
import type { Millis } from "../base/ids.ts";
import { FINISHED_HOLDS_KEPT } from "../base/limits.ts";
import type { LockSample } from "../machine/locks/lock-samples.ts";
import { hashOf } from "./expired-holds.ts";

export class FinishedHolds {
  /** When the newer generation is full, it replaces the older one. */
  #newer = new Map<number, Millis>();
  #older = new Map<number, Millis>();

  /** Takes a `shortened` sample. Its span is the whole length of the hold, even if the write has changed the owner. */
  add(db: number, sample: LockSample): void {
    if (this.#newer.size >= FINISHED_HOLDS_KEPT)
      [this.#older, this.#newer] = [this.#newer, new Map()];
    this.#newer.set(nameOf(db, sample), sample.spanMs);
  }

  /** Returns the length of the sample's hold, or undefined unless it has finished. */
  lengthOf(db: number, sample: LockSample): Millis | undefined {
    if (this.#newer.size === 0) return undefined;
    const name = nameOf(db, sample);
    return this.#newer.get(name) ?? this.#older.get(name);
  }
}

function nameOf(db: number, { key, deadlineMs }: LockSample): number {
  return hashOf(db, key, String(deadlineMs));
}
