/**
 * Key slots: a single numbering for the hash slots of all tenants. Groups own and transfer key slots.
 *
 *     0 … 16383       hash slots of the shared databases, including the Redlock databases
 *     16384 … 32767   hash slots of the first tenant, and so on
 *
 * Each tenant has its own range, so moving one tenant's slots never moves another tenant's keys.
 */
import { HASH_SLOTS, hashSlot } from "./hash-slot.ts";
import type { HashSlot } from "./ids.ts";
import { FIRST_TENANT_DATABASE, TENANTS_MAX, USERS_DATABASE } from "./limits.ts";

export type KeySlot = number;

/** One for each tenant, and one for everybody else. */
export const NAMESPACES = 1 + TENANTS_MAX;

export function namespaceOf(db: number): number {
  return db < FIRST_TENANT_DATABASE ? 0 : db - FIRST_TENANT_DATABASE + 1;
}

const SHARED_DATABASES = Array.from({ length: USERS_DATABASE }, (_, db) => db);

/** The databases whose keys are in a namespace. Records of users and tenants are in none: they never move. */
export function databasesOf(namespace: number): readonly number[] {
  return namespace === 0 ? SHARED_DATABASES : [FIRST_TENANT_DATABASE + namespace - 1];
}

export function keySlot(db: number, key: string): KeySlot {
  return namespaceOf(db) * HASH_SLOTS + hashSlot(key);
}

/** Ascending numbers, in pairs: the first slot of a range, and the one behind its last. */
export type SlotBounds = readonly number[];

/** A set of key slots. It never changes, and JSON has it as its {@link SlotBounds}. */
export class KeySlots {
  static readonly NONE = new KeySlots([]);
  static readonly ALL = new KeySlots([0, NAMESPACES * HASH_SLOTS]);

  readonly bounds: SlotBounds;
  readonly size: number;

  constructor(bounds: SlotBounds) {
    this.bounds = bounds;
    this.size = bounds.reduce((size, bound, at) => size + (at % 2 === 0 ? -bound : bound), 0);
  }

  static of(slots: Iterable<KeySlot>): KeySlots {
    const bounds: number[] = [];
    for (const slot of [...new Set(slots)].sort((a, b) => a - b)) append(bounds, slot, slot + 1);
    return new KeySlots(bounds);
  }

  /** The hash slots from `first` through `last`, in each namespace. */
  static ofHashSlots(first: HashSlot, last: HashSlot): KeySlots {
    const bounds: number[] = [];
    for (let base = 0; base < NAMESPACES * HASH_SLOTS; base += HASH_SLOTS) {
      append(bounds, base + first, base + last + 1);
    }
    return new KeySlots(bounds);
  }

  static ofNamespace(namespace: number): KeySlots {
    return new KeySlots([namespace * HASH_SLOTS, (namespace + 1) * HASH_SLOTS]);
  }

  has(slot: KeySlot): boolean {
    let low = 0;
    let high = this.bounds.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.bounds[middle] as number) <= slot) low = middle + 1;
      else high = middle;
    }
    return low % 2 === 1;
  }

  /** Each range as its first slot and the one behind its last. */
  *ranges(): Generator<readonly [KeySlot, KeySlot]> {
    for (let at = 0; at < this.bounds.length; at += 2) {
      yield [this.bounds[at] as number, this.bounds[at + 1] as number];
    }
  }

  union(other: KeySlots): KeySlots {
    return this.#combine(other, (mine, theirs) => mine || theirs);
  }

  intersection(other: KeySlots): KeySlots {
    return this.#combine(other, (mine, theirs) => mine && theirs);
  }

  without(other: KeySlots): KeySlots {
    return this.#combine(other, (mine, theirs) => mine && !theirs);
  }

  inNamespace(namespace: number): KeySlots {
    return this.intersection(KeySlots.ofNamespace(namespace));
  }

  toJSON(): SlotBounds {
    return this.bounds;
  }

  #combine(other: KeySlots, keeps: (mine: boolean, theirs: boolean) => boolean): KeySlots {
    const bounds: number[] = [];
    let mine = 0;
    let theirs = 0;
    while (mine < this.bounds.length || theirs < other.bounds.length) {
      const next = Math.min(this.bounds[mine] ?? Infinity, other.bounds[theirs] ?? Infinity);
      if (this.bounds[mine] === next) mine += 1;
      if (other.bounds[theirs] === next) theirs += 1;
      const isInside = bounds.length % 2 === 1;
      if (keeps(mine % 2 === 1, theirs % 2 === 1) !== isInside) bounds.push(next);
    }
    return new KeySlots(bounds);
  }
}

function append(bounds: number[], from: KeySlot, to: KeySlot): void {
  if (bounds.at(-1) === from) bounds[bounds.length - 1] = to;
  else bounds.push(from, to);
}
