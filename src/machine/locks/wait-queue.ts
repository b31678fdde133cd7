/** The queue of waiters for one lock, in the order in which they are granted. */
import { LOCK_PRIORITY_AGE_MS } from "../../base/limits.ts";
import { SortedList } from "../../base/collections/sorted-list.ts";
import type { Millis } from "../../base/ids.ts";
import type { LockPolicy } from "./lock-operation.ts";

/** A longer queue gets an index by owner. A shorter one is searched linearly. */
const INDEX_THRESHOLD = 16;

/** The fields that determine the order of a queue. */
export interface Queued {
  readonly owner: string;
  readonly row: number;
  /** The sort key for arrival order. An owner's duplicate requests have the same value. */
  readonly place: number;
  readonly arrivedMs: Millis;
  readonly priority: number;
  readonly upgrade: boolean;
  /** Idle waiters come after all others. */
  readonly isIdle: boolean;
}

/** Orders by arrival. Among duplicates at the same position, the newest comes first. */
function positionBefore(a: Queued, b: Queued): boolean {
  if (a.place === b.place) return a.row > b.row;
  return a.place < b.place;
}

/** Orders by arrival, with upgrades first. */
function fifoBefore(a: Queued, b: Queued): boolean {
  return a.upgrade === b.upgrade ? positionBefore(a, b) : a.upgrade;
}

/** Orders by arrival, where each priority level counts as `LOCK_PRIORITY_AGE_MS` of waiting. Upgrades come first. */
function priorityBefore(a: Queued, b: Queued): boolean {
  if (a.upgrade !== b.upgrade) return a.upgrade;
  const rankOfA = a.arrivedMs - a.priority * LOCK_PRIORITY_AGE_MS;
  const rankOfB = b.arrivedMs - b.priority * LOCK_PRIORITY_AGE_MS;
  return rankOfA === rankOfB ? positionBefore(a, b) : rankOfA < rankOfB;
}

/** The waiter class is a type parameter, because importing it would create an import cycle. */
export class SortedWaiters<W extends Queued> {
  #order: SortedList<W>;
  #policy: LockPolicy;
  /** The index by owner, which only long queues have. An owner can have several waiters. */
  #byOwner: Map<string, W | readonly W[]> | null = null;

  constructor(policy: LockPolicy) {
    this.#policy = policy;
    this.#order = listOf(policy);
  }

  get size(): number {
    return this.#order.size;
  }

  get policy(): LockPolicy {
    return this.#policy;
  }

  /** Changing the policy sorts the queue again. */
  set policy(policy: LockPolicy) {
    if (policy === this.#policy) return;
    const order = listOf<W>(policy);
    for (const waiter of this.#order) order.insert(waiter);
    this.#policy = policy;
    this.#order = order;
  }

  first(): W | null {
    return this.#order.first();
  }

  last(): W | null {
    return this.#order.at(this.size - 1);
  }

  /** True if `a` comes before `b` when neither is idle. */
  ranksBefore(a: W, b: W): boolean {
    return rankingOf(this.#policy)(a, b);
  }

  /** Returns the waiter's zero-based position, or -1 if it is not in the queue. */
  placeOf(waiter: W): number {
    return this.#order.indexOf(waiter);
  }

  add(waiter: W): void {
    this.#order.insert(waiter);
    if (this.#byOwner !== null) addToIndex(this.#byOwner, waiter);
    else if (this.#order.size > INDEX_THRESHOLD) {
      this.#byOwner = new Map();
      for (const one of this.#order) addToIndex(this.#byOwner, one);
    }
  }

  remove(waiter: W): void {
    this.#order.remove(waiter);
    if (this.#byOwner === null) return;
    if (this.#order.size < INDEX_THRESHOLD / 2) {
      this.#byOwner = null;
      return;
    }
    const known = this.#byOwner.get(waiter.owner);
    if (known === waiter) {
      this.#byOwner.delete(waiter.owner);
    } else if (known !== undefined && "length" in known) {
      const rest = known.filter((one) => one !== waiter);
      this.#byOwner.set(waiter.owner, rest.length === 1 ? (rest[0] as W) : rest);
    }
  }

  /** Returns the owner's waiters. Their order can differ between replicas. */
  of(owner: string): readonly W[] {
    if (this.#byOwner === null) {
      const found: W[] = [];
      for (const waiter of this.#order) if (waiter.owner === owner) found.push(waiter);
      return found;
    }
    const known = this.#byOwner.get(owner);
    if (known === undefined) return [];
    return "length" in known ? known : [known];
  }

  /** Iterates in grant order. The queue must not change during the iteration. */
  [Symbol.iterator](): IterableIterator<W> {
    return this.#order[Symbol.iterator]();
  }
}

function rankingOf(policy: LockPolicy): (a: Queued, b: Queued) => boolean {
  return policy === "priority" ? priorityBefore : fifoBefore;
}

function idleLast(policy: LockPolicy): (a: Queued, b: Queued) => boolean {
  const ranksBefore = rankingOf(policy);
  return (a, b) => (a.isIdle === b.isIdle ? ranksBefore(a, b) : b.isIdle);
}

const ORDERS = { fifo: idleLast("fifo"), priority: idleLast("priority") };

function listOf<W extends Queued>(policy: LockPolicy): SortedList<W> {
  return new SortedList<W>(ORDERS[policy]);
}

function addToIndex<W extends Queued>(byOwner: Map<string, W | readonly W[]>, waiter: W): void {
  const known = byOwner.get(waiter.owner);
  if (known === undefined) byOwner.set(waiter.owner, waiter);
  else if ("length" in known) byOwner.set(waiter.owner, [...known, waiter]);
  else byOwner.set(waiter.owner, [known, waiter]);
}
