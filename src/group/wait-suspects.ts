/**
 * A cheap test that rules out deadlocks before the full wait-for graph is read. Reading the graph takes milliseconds
 * when thousands of requests wait, yet most programs can never deadlock.
 *
 * An owner is at the _front_ of a contended lock if it holds the lock or is next in its queue. In a stalled cycle,
 * each lock is either held by an owner that waits elsewhere, or reserved for an owner that also waits for other
 * locks. So at least two owners are _suspects_: they are at the front of one lock and wait for another. A cycle whose
 * owners have not reached the front yet is still making progress, and the test passes once it stalls.
 *
 * One suspect is enough if it waits for a lock that it also holds, as in an upgrade from a shared to an exclusive lock.
 * The waiters that are queued before it may then wait only for that suspect.
 *
 * An owner may hold a lock in one group and wait in another, so the test takes two rounds: first {@link countFronts} in
 * every group, then {@link findSuspects} in every group with the merged counts.
 */
import type { OwnerVisitor, WaiterVisitor } from "../machine/locks/deadlocks/wait-parties.ts";

/** The holders and waiters of one group's locks. */
export interface WaitParties {
  visitFronts(visit: OwnerVisitor): void;
  visitWaiting(visit: WaiterVisitor): void;
}

/** For each database and owner, the number of contended locks that the owner holds or is next in line for. */
export type FrontCounts = ReadonlyMap<number, ReadonlyMap<string, number>>;

/**
 * The owners in one group that may be deadlocked. The list is cut short once it shows that a deadlock is
 * possible.
 */
export interface Suspects {
  /** Distinct owners, each prefixed with its database. */
  readonly owners: readonly string[];
  /** True if one of these owners waits for a lock that it also holds. */
  readonly waitsForOwnLock: boolean;
}

const CYCLE_OWNERS_MIN = 2;

type MutableCounts = Map<number, Map<string, number>>;

function addCount(counts: MutableCounts, db: number, owner: string, count: number): void {
  const owners = counts.get(db) ?? new Map<string, number>();
  counts.set(db, owners.set(owner, (owners.get(owner) ?? 0) + count));
}

export function countFronts(group: WaitParties): FrontCounts {
  const counts: MutableCounts = new Map();
  group.visitFronts((db, owner) => addCount(counts, db, owner, 1));
  return counts;
}

export function mergeFronts(groups: readonly FrontCounts[]): FrontCounts {
  if (groups.length === 1 && groups[0] !== undefined) return groups[0];
  const merged: MutableCounts = new Map();
  for (const [db, owners] of groups.flatMap((counts) => [...counts])) {
    for (const [owner, count] of owners) addCount(merged, db, owner, count);
  }
  return merged;
}

/** Lists the owners that may be deadlocked. `fronts` must include the counts of all groups. */
export function findSuspects(group: WaitParties, fronts: FrontCounts): Suspects {
  const owners = new Set<string>();
  let waitsForOwnLock = false;
  group.visitWaiting((db, owner, isFront, holdsOne) => {
    if ((fronts.get(db)?.get(owner) ?? 0) <= (isFront ? 1 : 0)) return true;
    owners.add(`${db} ${owner}`);
    waitsForOwnLock = holdsOne;
    return !holdsOne && owners.size < CYCLE_OWNERS_MIN;
  });
  return { owners: [...owners], waitsForOwnLock };
}

/** A cheap pre-check for deadlocks. It may return true wrongly, but returns false only if there is no deadlock. */
export function mayBeDeadlocked(groups: readonly Suspects[]): boolean {
  if (groups.some(({ waitsForOwnLock }) => waitsForOwnLock)) return true;
  return new Set(groups.flatMap(({ owners }) => owners)).size >= CYCLE_OWNERS_MIN;
}
