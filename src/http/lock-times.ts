/** Measures lock wait times and hold times from lock events. Locks acquired before measuring started are skipped. */
import type { Millis } from "../base/ids.ts";
import { NameMap } from "../base/collections/name-map.ts";
import type { LockEvent } from "../machine/events.ts";
import { HOLD_END_KINDS } from "../machine/events.ts";

/** The number of keys whose holds are remembered. */
const KEPT_MAX = 100_000;

/** Holds whose key and owner are longer than this are not measured, which limits memory use to about 100 MB. */
const NAMES_MAX = 256;

const HOLD_ENDS: readonly LockEvent["kind"][] = HOLD_END_KINDS;

export interface LockTimes {
  /** Receives the time that a granted request spent in the queue. */
  readonly waited: (seconds: number) => void;
  /** Receives the time from a grant to the end of the hold, whatever ended it. */
  readonly held: (seconds: number) => void;
}

export class LockTimer {
  readonly #times: LockTimes;
  readonly #starts = new HoldStarts();

  constructor(times: LockTimes) {
    this.#times = times;
  }

  record(event: LockEvent, nowMs: Millis): void {
    if (event.waitedMs !== null) this.#times.waited(event.waitedMs / 1000);
    if (event.key.length + event.owner.length > NAMES_MAX) return;
    if (event.kind === "acquired") this.#starts.add(event, nowMs);
    else if (HOLD_ENDS.includes(event.kind)) {
      const sinceMs = this.#starts.take(event);
      if (sinceMs !== null) this.#times.held((nowMs - sinceMs) / 1000);
    }
  }
}

type Hold = Pick<LockEvent, "db" | "key" | "owner">;

/** The start of a hold. `sinceMs` is null once the hold has ended. */
interface HoldStart {
  db: number;
  owner: string;
  sinceMs: Millis | null;
}

/**
 * The start times of holds.
 *
 * The first owner of a key is looked up by the key alone, because the key's string hash is already cached.
 * Concatenating key and owner would cost more than everything else here, so only further owners pay for it.
 *
 * An entry is kept after its hold ends and is reused by the next owner, because a map that grows and shrinks with each
 * batch is rehashed constantly. There are two generations of entries. When the current one is full, the previous one is
 * dropped.
 */
class HoldStarts {
  #first = new NameMap<HoldStart>();
  #previous = new NameMap<HoldStart>();
  readonly #further = new NameMap<Millis>();

  /** Records the start of a hold. A repeated grant does not restart it. */
  add(hold: Hold, sinceMs: Millis): void {
    const { db, key, owner } = hold;
    const first = this.#find(key);
    if (first !== undefined && matches(first, hold)) return;
    if (this.#further.size > 0 && this.#further.has(textOf(hold))) return;
    if (first === undefined) this.#first.set(key, { db, owner, sinceMs });
    else if (first.sinceMs === null) {
      first.db = db;
      first.owner = owner;
      first.sinceMs = sinceMs;
    } else if (this.#further.size < KEPT_MAX) this.#further.set(textOf(hold), sinceMs);
    if (this.#first.size < KEPT_MAX / 2) return;
    this.#previous = this.#first;
    this.#first = new NameMap();
  }

  /** Removes a hold and returns its start time, or null if it is unknown. */
  take(hold: Hold): Millis | null {
    const first = this.#find(hold.key);
    if (first !== undefined && matches(first, hold)) {
      const { sinceMs } = first;
      first.sinceMs = null;
      return sinceMs;
    }
    if (this.#further.size === 0) return null;
    const text = textOf(hold);
    const sinceMs = this.#further.get(text) ?? null;
    this.#further.delete(text);
    return sinceMs;
  }

  #find(key: string): HoldStart | undefined {
    const known = this.#first.get(key);
    if (known !== undefined || this.#previous.size === 0) return known;
    const before = this.#previous.get(key);
    if (before !== undefined) this.#first.set(key, before);
    return before;
  }
}

function matches({ db, owner, sinceMs }: HoldStart, hold: Hold): boolean {
  return sinceMs !== null && db === hold.db && owner === hold.owner;
}

function textOf({ db, key, owner }: Hold): string {
  return `${db}\0${key}\0${owner}`;
}
