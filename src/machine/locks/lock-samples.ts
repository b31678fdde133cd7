/**
 * A buffer in which `apply` notes what happens to locks, for `src/statistics`. It is not part of the state, and `apply`
 * never depends on it. Lock events would cost more than the locks themselves, so the buffer reuses its objects.
 */
import type { Millis } from "../../base/ids.ts";
import { LOCK_SAMPLES_MAX } from "../../base/limits.ts";

/**
 * - `written`: a SET without a condition has created or replaced a key, which is therefore no lock.
 * - `consumed`: a GETDEL has removed a key.
 * - `deleted-absent`, `deleted-foreign`: a DEL has found no key, or the lock of another client.
 * - `shortened`: a write has moved the end of a lease forward. The samples of the write itself follow.
 * - `missed`: a request that may be a release or a renewal has named an owner that does not hold the lock.
 * - `waited`: a request has left the queue, with or without a grant.
 */
export type SampleKind =
  | "acquired"
  | "written"
  | "consumed"
  | "deleted-absent"
  | "deleted-foreign"
  | "renewed"
  | "shortened"
  | "released"
  | "expired"
  | "broken"
  | "lost"
  | "missed"
  | "refused"
  | "waited"
  | "timed-out"
  | "deadlock";

export class LockSample {
  kind: SampleKind = "acquired";
  db = 0;
  key = "";
  /** Set only for `expired`, `missed` and `refused`. Empty if the refused value is also that of the holder. */
  owner = "";
  /** Set only for `released`. False for a DEL outside a script, unless WATCH names the key. */
  isOwnerChecked = false;
  /** The holder's client for `expired`, and the sender of a DEL. */
  client = "";
  /** The length of the wait for `waited`. Otherwise the age of the hold, which for a failed request is the oldest one. */
  elapsedMs: Millis = 0;
  /** The time from the grant to the end of the present lease, or 0 without a lease. */
  spanMs: Millis = 0;
  /** The end of the lease in group time. Set only for `shortened`, `expired` and failed requests. */
  deadlineMs: Millis = 0;
}

export class LockSamples {
  length = 0;
  readonly #samples: LockSample[] = [];
  /** Receives the samples above the limit. */
  readonly #discarded = new LockSample();

  /** The caller must set the other fields that `kind` uses. */
  add(kind: SampleKind, db: number, key: string): LockSample {
    if (this.length === this.#samples.length) {
      if (this.length === LOCK_SAMPLES_MAX) return this.#discarded;
      this.#samples.push(new LockSample());
    }
    const sample = this.at(this.length);
    this.length += 1;
    sample.kind = kind;
    sample.db = db;
    sample.key = key;
    return sample;
  }

  at(index: number): LockSample {
    return this.#samples[index] as LockSample;
  }

  /** True if a request has had an effect or was refused since the buffer had this length. */
  hasOutcomeSince(length: number): boolean {
    for (let index = length; index < this.length; index += 1)
      if (this.at(index).kind !== "expired") return true;
    return false;
  }

  /** Drops the newest samples, and their references to clients' strings. */
  truncate(length: number): void {
    for (let index = length; index < this.length; index += 1) {
      const sample = this.at(index);
      sample.key = "";
      sample.owner = "";
      sample.client = "";
    }
    this.length = length;
  }
}
