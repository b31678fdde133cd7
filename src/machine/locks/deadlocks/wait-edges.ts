/**
 * Computes the blockers of each waiter, for deadlock detection. A waiter is blocked by the holders that conflict with
 * it, and by conflicting waiters earlier in the queue. Only the nearest such waiter is reported, because it in turn
 * waits for the earlier ones.
 *
 * A compatible earlier waiter also delays a waiter, which therefore inherits its blockers at all of its locks.
 * Multi-key requests can be queued in opposite orders at different locks, and so form a cycle. The members of such a
 * cycle have the same blockers. None of them can ever be granted, so each is also blocked by the members ahead of it:
 *
 *     lock a: first, second     Both requests want shared holds on both locks, so they are compatible,
 *     lock b: second, first     but neither is at the front of both queues.
 *
 * To compare all modes in the same way, a shared request counts as one of two permits, and an exclusive one as both.
 */
import { LOCK_EDGES_LOOKED_MAX } from "../../../base/limits.ts";
import { NameSet } from "../../../base/collections/name-map.ts";
import { limitOf } from "../grant.ts";
import type { LockMode } from "../lock-operation.ts";
import type { Holder, Lock, Waiter } from "../lock-records.ts";
import { inOrder, isLock, locksOf } from "../lock-facts.ts";
import { formatToken } from "../format-token.ts";
import { alreadyHolds } from "../next-in-line.ts";
import { isNxRequest } from "../polling/nx-request.ts";

/** An owner that must release the lock, or be granted it, before the waiter can get it. */
export interface Blocker {
  readonly owner: string;
  /** The holder's fencing token. It is empty if the blocker is a waiter. */
  readonly token: string;
  readonly lock: Lock;
}

/** A waiter that is ahead of another one in the queue of `lock`. */
interface EarlierWaiter {
  readonly waiter: Waiter;
  readonly lock: Lock;
}

/** The holders of a lock, and the first waiters that do not already hold it, in order. */
interface LockSnapshot {
  readonly holders: readonly Holder[];
  readonly queue: readonly Waiter[];
}

/** The search state of one waiter. */
interface Step {
  readonly waiter: Waiter;
  /** The direct blockers, without those inherited from earlier waiters. */
  readonly blockers: Blocker[];
  /** The compatible earlier waiters, whose blockers this waiter inherits. */
  readonly fronts: EarlierWaiter[];
  next: number;
  /** The waiter's index on the stack of Tarjan's algorithm. */
  readonly place: number;
  /** The lowest stack index that is reachable from the waiter. */
  low: number;
}

/**
 * Limits the work of one search, most of which is copying inherited blockers. More blockers would exceed the number of
 * edges that a reply can have, and would delay other requests.
 */
const BLOCKERS_MAX = 10 * LOCK_EDGES_LOOKED_MAX;

/** Lists up to this length are deduplicated by comparing all pairs. Longer ones use a Set. */
const PAIRWISE_MAX = 8;

const NONE: readonly Blocker[] = [];

/** One search, which reads each queue once and caches the results. The lock state must not change during the search. */
export class BlockerSearch {
  /** The blockers of each finished waiter. Compatible later waiters inherit them. */
  readonly #known = new Map<Waiter, readonly Blocker[]>();
  /** Earlier waiters that in turn wait for this waiter or its owner. Most waiters have none. */
  readonly #cycleBlockers = new Map<Waiter, readonly Blocker[]>();
  readonly #snapshots = new Map<Lock, LockSnapshot>();
  /** The number of blockers that the search may still record. */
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
   * Returns the cached holders and waiters of a lock. The first call also computes the blockers of each waiter in
   * queue order, so that later waiters can reuse the results. {@link #explore} handles multi-key waiters.
   */
  #snapshotOf(lock: Lock): LockSnapshot {
    const found = this.#snapshots.get(lock);
    if (found !== undefined) return found;
    const queue: Waiter[] = [];
    let examined = 0;
    for (const waiter of lock.queue ?? []) {
      if (examined >= LOCK_EDGES_LOOKED_MAX) break;
      examined += 1;
      if (alreadyHolds(lock, waiter) || isNxRequest(waiter)) continue;
      // The oldest request at a queue position represents its duplicates.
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

  /**
   * Runs Tarjan's algorithm for strongly connected components. It is iterative, because chains of waiters can be long.
   */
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

  /** True if the blockers of all earlier compatible waiters have been computed. */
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
      // The snapshot omits some waiters, so the waiter's index there is at most its queue position.
      this.#addBlockersAt(step, lock, snapshot, snapshot.queue.lastIndexOf(waiter, queued));
    }
    return step;
  }

  /** Adds the waiter's direct blockers at one of its locks. */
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
      // Any earlier waiter that blocks this one also blocks `other`, so the search can stop.
      if (otherWeight >= weight) break;
    }
  }

  /**
   * Records the blockers of one waiter, or of all members of a cycle. Earlier waiters outside the cycle must be
   * finished.
   */
  #finish(steps: readonly Step[]): void {
    const all = steps.length === 1 ? (steps[0] as Step).blockers : [];
    for (const { waiter, blockers, fronts } of steps) {
      if (blockers !== all) for (const blocker of blockers) all.push(blocker);
      let inCycle: Blocker[] | null = null;
      for (const front of fronts) {
        const known = this.#known.get(front.waiter);
        // The earlier waiter is in the same cycle, or (see below) is blocked by this waiter's owner.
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
  // Only the owner of a string lock can also be a waiter.
  if (item === null || item.content !== null || !isLock(item)) return;
  if (holders.length === 0) {
    // The owner's own exclusive hold blocks it only if it requests another mode.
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

/** Removes duplicates and keeps the order. */
function distinct(blockers: readonly Blocker[]): readonly Blocker[] {
  if (blockers.length <= PAIRWISE_MAX) {
    return blockers.filter((one, index) => {
      for (let before = 0; before < index; before += 1) {
        if (isSame(blockers[before] as Blocker, one)) return false;
      }
      return true;
    });
  }
  const seen = new NameSet();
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
