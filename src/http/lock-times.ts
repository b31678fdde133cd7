/** Measures lock wait times and hold times from lock events. Locks acquired before measuring started are skipped. */
import type { Millis } from "../base/ids.ts";
import type { LockEvent } from "../machine/events.ts";
import { HOLD_END_KINDS } from "../machine/events.ts";

/** Locks whose holds are kept in mind. */
const KEPT_MAX = 100_000;

/** Characters of a key and its owner, past which they are left out: all that are kept take some 100 MB at most. */
const NAMES_MAX = 256;

const HOLD_ENDS: readonly LockEvent["kind"][] = HOLD_END_KINDS;

export interface LockTimes {
  /** From the queue to the grant. */
  readonly waited: (seconds: number) => void;
  /** From the grant to its end, however it came. */
  readonly held: (seconds: number) => void;
}

export class LockClock {
  readonly #times: LockTimes;
  readonly #holding = new Beginnings();

  constructor(times: LockTimes) {
    this.#times = times;
  }

  happened(event: LockEvent, nowMs: Millis): void {
    if (event.waitedMs !== null) this.#times.waited(event.waitedMs / 1000);
    if (event.key.length + event.owner.length > NAMES_MAX) return;
    if (event.kind === "acquired") this.#holding.add(event, nowMs);
    else if (HOLD_ENDS.includes(event.kind)) {
      const sinceMs = this.#holding.take(event);
      if (sinceMs !== null) this.#times.held((nowMs - sinceMs) / 1000);
    }
  }
}

type Who = Pick<LockEvent, "db" | "key" | "owner">;

/** Since when somebody holds; null once that is over. */
interface Beginning {
  db: number;
  owner: string;
  sinceMs: Millis | null;
}

/**
 * The first owner of a key is found by the key alone, whose hash is known since the lock was looked up by it:
 * a text of key and owner would cost more than all else here. Only further owners have one.
 *
 * An entry stays after its end, for the next owner of the key: a map that grows and shrinks with each batch is
 * made anew all the time. When there are many keys, those that nobody has asked for since the last time are
 * forgotten.
 */
class Beginnings {
  #first = new Map<string, Beginning>();
  #firstBefore = new Map<string, Beginning>();
  readonly #further = new Map<string, Millis>();

  /** A repeated request continues the hold that there is. */
  add(who: Who, sinceMs: Millis): void {
    const { db, key, owner } = who;
    const first = this.#find(key);
    if (first !== undefined && isOf(first, who)) return;
    if (this.#further.size > 0 && this.#further.has(textOf(who))) return;
    if (first === undefined) this.#first.set(key, { db, owner, sinceMs });
    else if (first.sinceMs === null) {
      first.db = db;
      first.owner = owner;
      first.sinceMs = sinceMs;
    } else if (this.#further.size < KEPT_MAX) this.#further.set(textOf(who), sinceMs);
    if (this.#first.size < KEPT_MAX / 2) return;
    this.#firstBefore = this.#first;
    this.#first = new Map();
  }

  /** Forgets it; null when nothing is known of it. */
  take(who: Who): Millis | null {
    const first = this.#find(who.key);
    if (first !== undefined && isOf(first, who)) {
      const { sinceMs } = first;
      first.sinceMs = null;
      return sinceMs;
    }
    if (this.#further.size === 0) return null;
    const text = textOf(who);
    const sinceMs = this.#further.get(text) ?? null;
    this.#further.delete(text);
    return sinceMs;
  }

  #find(key: string): Beginning | undefined {
    const known = this.#first.get(key);
    if (known !== undefined || this.#firstBefore.size === 0) return known;
    const before = this.#firstBefore.get(key);
    if (before !== undefined) this.#first.set(key, before);
    return before;
  }
}

function isOf({ db, owner, sinceMs }: Beginning, who: Who): boolean {
  return sinceMs !== null && db === who.db && owner === who.owner;
}

function textOf({ db, key, owner }: Who): string {
  return `${db}\0${key}\0${owner}`;
}
