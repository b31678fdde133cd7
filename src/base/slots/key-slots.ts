/**
 * Key slots: a single numbering for the hash slots of all tenants. Groups own and transfer key slots.
 *
 *     0 … 16383       hash slots of the shared databases, including the Redlock databases
 *     16384 … 32767   hash slots of the first tenant, and so on
 *
 * Each tenant has its own range, so moving one tenant's slots never moves another tenant's keys.
 */
import { HASH_SLOTS, hashSlot } from "./hash-slot.ts";
import { formatRange, HashSlotSet, parseRange } from "./hash-slot-set.ts";
import type { HashSlot } from "../ids.ts";
import {
  FIRST_TENANT_DATABASE,
  REDLOCK_LOCKS_DATABASE,
  TENANTS_MAX,
  USERS_DATABASE,
} from "../limits.ts";

export type KeySlot = number;

/** Each tenant has a namespace, and all clients without a tenant share namespace 0. */
export const NAMESPACES = 1 + TENANTS_MAX;

export function namespaceOf(db: number): number {
  const isShared = db < FIRST_TENANT_DATABASE || db === REDLOCK_LOCKS_DATABASE;
  return isShared ? 0 : db - FIRST_TENANT_DATABASE + 1;
}

const SHARED_DATABASES = [
  ...Array.from({ length: USERS_DATABASE }, (_, db) => db),
  REDLOCK_LOCKS_DATABASE,
];

/** Returns the databases of a namespace. User and tenant records belong to no namespace, because they never move. */
export function databasesOf(namespace: number): readonly number[] {
  return namespace === 0 ? SHARED_DATABASES : [FIRST_TENANT_DATABASE + namespace - 1];
}

/** Returns the first database of a key slot's namespace. */
export function databaseOfSlot(slot: KeySlot): number {
  return databasesOf(Math.floor(slot / HASH_SLOTS))[0] ?? 0;
}

export function keySlot(db: number, key: string): KeySlot {
  return namespaceOf(db) * HASH_SLOTS + hashSlot(key);
}

/** Ascending key slots in pairs: the first slot of a range, and the slot after its last. */
export type SlotBounds = readonly number[];

/** A set of key slots as stored or sent: either {@link KeySlots.bounds} or {@link KeySlots.text}. */
export type EncodedSlots = SlotBounds | string;

/**
 * An immutable set of key slots. Adjacent namespaces with the same hash slots share one bitmap, so a range that covers
 * all tenants costs no more than a range in one namespace.
 */
export class KeySlots {
  static readonly NONE = new KeySlots([]);
  static readonly ALL = new KeySlots([0, NAMESPACES * HASH_SLOTS]);

  /** The hash slots of each namespace. */
  readonly namespaces: readonly HashSlotSet[];
  readonly size: number;
  #bounds: SlotBounds | null = null;

  constructor(from: EncodedSlots | { readonly namespaces: readonly HashSlotSet[] }) {
    if (typeof from === "string") this.namespaces = parseText(from);
    else this.namespaces = "namespaces" in from ? from.namespaces : splitBounds(from);
    this.size = this.namespaces.reduce((sum, { size }) => sum + size, 0);
  }

  static of(slots: Iterable<KeySlot>): KeySlots {
    const bounds: number[] = [];
    for (const slot of [...new Set(slots)].sort((a, b) => a - b)) append(bounds, slot, slot + 1);
    return new KeySlots(bounds);
  }

  /** Returns the hash slots from `first` through `last` in every namespace. */
  static ofHashSlots(first: HashSlot, last: HashSlot): KeySlots {
    return new KeySlots({ namespaces: everyNamespace(HashSlotSet.ofBounds([first, last + 1])) });
  }

  static ofNamespace(namespace: number): KeySlots {
    return KeySlots.ALL.inNamespace(namespace);
  }

  /** The set as ranges. This repeats each range for every namespace that has it, so prefer {@link text}. */
  get bounds(): SlotBounds {
    if (this.#bounds !== null) return this.#bounds;
    const bounds: number[] = [];
    let own: readonly number[] = [];
    for (const [namespace, set] of this.namespaces.entries()) {
      if (set !== this.namespaces[namespace - 1]) own = set.bounds();
      const base = namespace * HASH_SLOTS;
      for (let at = 0; at < own.length; at += 2) {
        append(bounds, base + (own[at] as number), base + (own[at + 1] as number));
      }
    }
    this.#bounds = bounds;
    return bounds;
  }

  /**
   * The compact form, as in `0:0-99,512 1-200:0-99`: each run of namespaces, followed by its hash slots. Equal sets have
   * equal texts, which replicas rely on. This is a stored format.
   */
  get text(): string {
    const runs: string[] = [];
    let first = 0;
    for (const [namespace, { size, text }] of this.namespaces.entries()) {
      if (this.namespaces[namespace + 1]?.text === text) continue;
      if (size > 0) runs.push(`${formatRange(first, namespace + 1)}:${text}`);
      first = namespace + 1;
    }
    return runs.join(" ");
  }

  /** The lowest slot, or undefined if the set is empty. */
  get first(): KeySlot | undefined {
    const namespace = this.namespaces.findIndex(({ size }) => size > 0);
    const slot = this.namespaces[namespace]?.bounds(1)[0];
    return slot === undefined ? undefined : namespace * HASH_SLOTS + slot;
  }

  has(slot: KeySlot): boolean {
    return this.namespaces[Math.floor(slot / HASH_SLOTS)]?.has(slot % HASH_SLOTS) ?? false;
  }

  /** Counts the slots in one namespace. */
  sizeIn(namespace: number): number {
    return this.namespaces[namespace]?.size ?? 0;
  }

  /** Yields the first slot of each range, and the slot after its last. */
  *ranges(): Generator<readonly [KeySlot, KeySlot]> {
    const { bounds } = this;
    for (let at = 0; at < bounds.length; at += 2) {
      yield [bounds[at] as number, bounds[at + 1] as number];
    }
  }

  union(other: KeySlots): KeySlots {
    return this.#combine(other, "union");
  }

  intersection(other: KeySlots): KeySlots {
    return this.#combine(other, "intersection");
  }

  without(other: KeySlots): KeySlots {
    return this.#combine(other, "without");
  }

  inNamespace(namespace: number): KeySlots {
    return new KeySlots({
      namespaces: this.namespaces.map((set, at) => (at === namespace ? set : HashSlotSet.EMPTY)),
    });
  }

  #combine(other: KeySlots, operation: "union" | "intersection" | "without"): KeySlots {
    let result = HashSlotSet.EMPTY;
    let lastMine: HashSlotSet | null = null;
    let lastTheirs: HashSlotSet | null = null;
    const namespaces = this.namespaces.map((mine, at) => {
      const theirs = other.namespaces[at] as HashSlotSet;
      if (mine !== lastMine || theirs !== lastTheirs) result = mine[operation](theirs);
      lastMine = mine;
      lastTheirs = theirs;
      return result;
    });
    return new KeySlots({ namespaces });
  }
}

/** True if `text` is the {@link KeySlots.text} of some set. */
export function isSlotsText(text: string): boolean {
  return new KeySlots(text).text === text;
}

function everyNamespace(set: HashSlotSet): HashSlotSet[] {
  return new Array<HashSlotSet>(NAMESPACES).fill(set);
}

function parseText(text: string): HashSlotSet[] {
  const namespaces = everyNamespace(HashSlotSet.EMPTY);
  for (const run of text === "" ? [] : text.split(" ")) {
    const [range = "", slots = ""] = run.split(":");
    namespaces.fill(HashSlotSet.parse(slots), ...parseRange(range));
  }
  return namespaces;
}

function splitBounds(bounds: SlotBounds): HashSlotSet[] {
  const namespaces = everyNamespace(HashSlotSet.EMPTY);
  let at = 0;
  for (let namespace = 0; namespace < NAMESPACES && at < bounds.length; namespace += 1) {
    const base = namespace * HASH_SLOTS;
    const own: number[] = [];
    while (at < bounds.length && (bounds[at] as number) < base + HASH_SLOTS) {
      const end = (bounds[at + 1] as number) - base;
      own.push(Math.max((bounds[at] as number) - base, 0), Math.min(end, HASH_SLOTS));
      // The range continues in the next namespace.
      if (end > HASH_SLOTS) break;
      at += 2;
    }
    const set = HashSlotSet.ofBounds(own);
    const previous = namespaces[namespace - 1];
    namespaces[namespace] = previous === set || previous?.equals(set) === true ? previous : set;
  }
  return namespaces;
}

function append(bounds: number[], from: KeySlot, to: KeySlot): void {
  if (bounds.at(-1) === from) bounds[bounds.length - 1] = to;
  else bounds.push(from, to);
}
