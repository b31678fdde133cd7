/**
 * In whose way is whom: holders that a waiter's claim does not go with, and waiters in front of it that
 * theirs does not go with. Of those the nearest is named: it waits for all that stand further in front.
 *
 * A waiter in front that it goes with lets it wait, too: for whatever that one waits for, at all the
 * locks of its request. Requests for several locks may stand crosswise, each in front of the other
 * somewhere, perhaps by way of more of them. Such a knot is looked at as one, as all in it wait for the
 * same; and since none of it ever has its turn, each waits for those of the knot in front of it.
 *
 *     a: first, second     `first` and `second` read both keys and would go together, but neither is
 *     b: second, first     the first at both of them
 *
 * Shared and exclusive claims count as one and two permits of two: then all claims are compared alike.
 */
import { LOCK_EDGES_LOOKED_MAX } from "../../base/limits.ts";
import { limitOf } from "./grant.ts";
import type { LockMode } from "./lock-operation.ts";
import type { Holder, Lock, Waiter } from "./lock-records.ts";
import { inOrder, locksOf } from "./lock-facts.ts";
import { formatToken } from "./format-token.ts";
import { alreadyHolds } from "./next-in-line.ts";

/** Somebody has to let go, or have its turn, first. */
export interface Blocker {
  readonly owner: string;
  /** Empty for one that waits itself. */
  readonly token: string;
  readonly lock: Lock;
}

/** A waiter that stands in front of another one at a lock. */
interface EarlierWaiter {
  readonly waiter: Waiter;
  readonly lock: Lock;
}

/** The holders of a lock, and the first of the waiters that stand in line for it, in order. */
interface LockSnapshot {
  readonly holders: readonly Holder[];
  readonly queue: readonly Waiter[];
}

/** A waiter that is being looked at. */
interface Step {
  readonly waiter: Waiter;
  /** Blockers of the waiter itself, not of those in front of it. */
  readonly blockers: Blocker[];
  /** Those in front that it goes with; one after another they are looked at as well. */
  readonly fronts: EarlierWaiter[];
  next: number;
  /** Its place among those that are not done. */
  readonly place: number;
  /** The lowest place that it leads to. */
  low: number;
}

/**
 * Blockers that one look notes, mostly those of others again and again: more would be more edges than
 * one look tells in any case, and take longer than others can wait.
 */
const BLOCKERS_MAX = 10 * LOCK_EDGES_LOOKED_MAX;

/** Up to so many are compared each with each; names of more are noted. */
const PAIRWISE_MAX = 8;

const NONE: readonly Blocker[] = [];

/** One look at all queues, each of which is gone through once. Nothing may change meanwhile. */
export class BlockerSearch {
  /** Blockers of each waiter; they also block those behind it that it goes with. */
  readonly #known = new Map<Waiter, readonly Blocker[]>();
  /** Waiters in front that wait in turn for this one or its owner; most waiters have none. */
  readonly #cycleBlockers = new Map<Waiter, readonly Blocker[]>();
  readonly #snapshots = new Map<Lock, LockSnapshot>();
  /** How many more blockers are noted. */
  #budget = BLOCKERS_MAX;

  of(waiter: Waiter): readonly Blocker[] {
    if (!this.#isKnown(waiter)) this.#explore(waiter);
    const known = this.#known.get(waiter) ?? NONE;
    const inCycle = this.#cycleBlockers.get(waiter);
    return inCycle === undefined ? known : distinct([...known, ...inCycle]);
  }

  #isKnown(waiter: Waiter): boolean {
    if (this.#known.has(waiter)) return true;
    this.#snapshotOf(waiter.lock);
    if (waiter.others !== null) for (const lock of waiter.others) this.#snapshotOf(lock);
    return this.#known.has(waiter);
  }

  /**
   * The holders and first waiters of a lock. Its queue is gone through from the front, so that nobody has to look
   * far: only a waiter behind one that waits for several locks is left to {@link #explore}.
   */
  #snapshotOf(lock: Lock): LockSnapshot {
    const found = this.#snapshots.get(lock);
    if (found !== undefined) return found;
    const queue: Waiter[] = [];
    let examined = 0;
    for (const waiter of lock.queue ?? []) {
      if (examined >= LOCK_EDGES_LOOKED_MAX) break;
      examined += 1;
      if (alreadyHolds(lock, waiter)) continue;
      // Of requests that stand in one place the oldest speaks for all.
      if (queue.at(-1)?.place === waiter.place) queue.pop();
      queue.push(waiter);
    }
    const snapshot = {
      holders: lock.sharedHolders === null ? [] : inOrder(lock.sharedHolders),
      queue,
    };
    this.#snapshots.set(lock, snapshot);
    for (const [place, waiter] of queue.entries()) {
      if (waiter.others !== null || this.#known.has(waiter)) continue;
      const step = stepOf(waiter, 0);
      this.#addBlockersAt(step, lock, snapshot, place);
      if (this.#isReady(step)) this.#finish([step]);
    }
    return snapshot;
  }

  /** Strongly connected components by Tarjan, without recursion: a chain of waiters may be long. */
  #explore(root: Waiter): void {
    const first = this.#stepOf(root, 0);
    if (this.#isReady(first)) {
      this.#finish([first]);
      return;
    }
    const open = [first];
    const path = [first];
    const steps = new Map([[root, first]]);
    for (let step = path.at(-1); step !== undefined; step = path.at(-1)) {
      const front = step.fronts[step.next]?.waiter;
      step.next += 1;
      if (front !== undefined) {
        if (this.#isKnown(front)) continue;
        const seen = steps.get(front);
        if (seen !== undefined) {
          step.low = Math.min(step.low, seen.place);
          continue;
        }
        const entered = this.#stepOf(front, open.length);
        steps.set(front, entered);
        open.push(entered);
        path.push(entered);
        continue;
      }
      path.pop();
      const parent = path.at(-1);
      if (parent !== undefined) parent.low = Math.min(parent.low, step.low);
      if (step.low === step.place) this.#finish(open.splice(step.place));
    }
  }

  /** True when all that it stands behind is known. */
  #isReady({ fronts }: Step): boolean {
    for (const { waiter } of fronts) if (!this.#known.has(waiter)) return false;
    return true;
  }

  #stepOf(waiter: Waiter, place: number): Step {
    const step = stepOf(waiter, place);
    for (const lock of locksOf(waiter)) {
      const snapshot = this.#snapshotOf(lock);
      if (alreadyHolds(lock, waiter)) continue;
      const queued = lock.queue?.placeOf(waiter) ?? 0;
      if (queued >= LOCK_EDGES_LOOKED_MAX) continue;
      // Its place in the queue, or further in front by those who do not stand in line.
      this.#addBlockersAt(step, lock, snapshot, snapshot.queue.lastIndexOf(waiter, queued));
    }
    return step;
  }

  /** Adds what is in a waiter's way at one of its locks. */
  #addBlockersAt(step: Step, lock: Lock, snapshot: LockSnapshot, place: number): void {
    const { waiter, blockers, fronts } = step;
    const limit = waiter.mode === "permits" ? limitOf(lock) : 2;
    const weight = weightOf(waiter.mode, waiter.permits);
    addHolders(blockers, lock, snapshot.holders, waiter);
    this.#budget -= blockers.length;
    for (let index = place - 1; index >= 0 && this.#budget > 0; index -= 1) {
      const other = snapshot.queue[index] as Waiter;
      const otherWeight = weightOf(other.mode, other.permits);
      this.#budget -= 1;
      if (weight + otherWeight > limit) blockers.push({ owner: other.owner, token: "", lock });
      else fronts.push({ waiter: other, lock });
      // A waiter further in front that blocks this one blocks `other`, too.
      if (otherWeight >= weight) break;
    }
  }

  /** Notes what a waiter waits for, or those of a knot, when all that they stand behind is known. */
  #finish(steps: readonly Step[]): void {
    const all = steps.length === 1 ? (steps[0] as Step).blockers : [];
    for (const { waiter, blockers, fronts } of steps) {
      if (blockers !== all) for (const blocker of blockers) all.push(blocker);
      let inCycle: Blocker[] | null = null;
      for (const front of fronts) {
        const known = this.#known.get(front.waiter);
        // Of its own knot, or waiting for what its owner has.
        let isCyclic = known === undefined;
        for (const blocker of known ?? NONE) {
          if (this.#budget <= 0) break;
          this.#budget -= 1;
          all.push(blocker);
          if (blocker.owner === waiter.owner) isCyclic = true;
        }
        if (!isCyclic) continue;
        inCycle ??= [];
        inCycle.push({ owner: front.waiter.owner, token: "", lock: front.lock });
      }
      if (inCycle !== null) this.#cycleBlockers.set(waiter, inCycle);
    }
    const blockers = distinct(all);
    for (const { waiter } of steps) this.#known.set(waiter, blockers);
  }
}

function stepOf(waiter: Waiter, place: number): Step {
  return { waiter, blockers: [], fronts: [], next: 0, place, low: place };
}

function addHolders(
  blockers: Blocker[],
  lock: Lock,
  holders: readonly Holder[],
  { owner, mode, permits }: Waiter,
): void {
  const { item } = lock;
  // A value that is no string has no owner.
  if (item === null || item.content !== null) return;
  if (holders.length === 0) {
    // Its own owner is in its way only where it asks for less than it has.
    if (item.value === owner && mode === "exclusive") return;
    const token = formatToken(item.tokenEpoch, item.tokenCounter);
    blockers.push({ owner: item.value, token, lock });
    return;
  }
  const isSameKind = (lock.mode === "permits") === (mode === "permits");
  const limit = lock.mode === "permits" ? limitOf(lock) : 2;
  const weight = weightOf(mode, permits);
  for (const holder of holders) {
    const fits = holder.owner === owner || weightOf(lock.mode, holder.permits) + weight <= limit;
    if (isSameKind && fits) continue;
    const token = formatToken(holder.tokenEpoch, holder.tokenCounter);
    blockers.push({ owner: holder.owner, token, lock });
  }
}

function weightOf(mode: LockMode, permits: number): number {
  return mode === "permits" ? permits : mode === "exclusive" ? 2 : 1;
}

/** Without repeats, in order. */
function distinct(blockers: readonly Blocker[]): readonly Blocker[] {
  if (blockers.length <= PAIRWISE_MAX) {
    return blockers.filter((one, index) => {
      for (let before = 0; before < index; before += 1) {
        if (isSame(blockers[before] as Blocker, one)) return false;
      }
      return true;
    });
  }
  const seen = new Set<string>();
  return blockers.filter(({ owner, token, lock }) => {
    const name = `${token} ${lock.row} ${owner}`;
    if (seen.has(name)) return false;
    seen.add(name);
    return true;
  });
}

function isSame(a: Blocker, b: Blocker): boolean {
  return a.lock === b.lock && a.token === b.token && a.owner === b.owner;
}
