/** Builds the replies that list wait-for edges, for deadlock detection, and recent deadlocks, for LOCK.DEADLOCKS. */
import type { Reply } from "../../../base/reply.ts";
import type { Keyspace } from "../../keyspace/keyspace.ts";
import type { LockEdgesOperation } from "../lock-operation.ts";
import type { Waiter } from "../lock-records.ts";
import { map } from "../lock-view.ts";
import { isNxRequest } from "../polling/nx-request.ts";
import { BlockerSearch } from "./wait-edges.ts";

/**
 * Returns at most `count` wait-for edges, each as an array of the fields of `LockEdge`. Requests at the same queue
 * position are rejected together, so only the oldest of them is reported.
 */
export function lockEdges(keyspace: Keyspace, operation: LockEdgesOperation): Reply {
  const { count, waiters } = operation;
  const { locks } = keyspace;
  const edges: Reply[] = [];
  const blockers = new BlockerSearch();
  const visit = (waiter: Waiter): boolean => {
    // Skip a queued `SET NX`: its value does not identify a client, and its wait is short [L16].
    if (isNxRequest(waiter)) return true;
    const { row, arrivedMs, owner } = waiter;
    for (const { owner: holder, token, lock } of blockers.of(waiter)) {
      if (edges.length >= count) return false;
      // An edge from an owner to itself cannot be part of a cycle with other owners.
      if (holder === owner) continue;
      // Arrival times cannot be compared between groups, but durations can.
      const waitedMs = Math.max(0, keyspace.nowMs - arrivedMs);
      edges.push([lock.db, lock.key, row, arrivedMs, owner, holder, token, waitedMs]);
    }
    return edges.length < count;
  };
  if (waiters.length === 0) {
    const places = new Set<number>();
    locks.waiters.rows.visitAfter(0, (waiter) => {
      if (places.has(waiter.place)) return true;
      places.add(waiter.place);
      return visit(waiter);
    });
    return edges;
  }
  for (const row of waiters) {
    const waiter = locks.waiters.find(row);
    if (waiter !== null && !visit(waiter)) break;
  }
  return edges;
}

/** LOCK.DEADLOCKS: returns the most recently broken cycles, newest first. */
export function lockDeadlocks({ locks, nowMs }: Keyspace): Reply {
  return [...locks.deadlocks].reverse().map(({ atMs, db, key, cycle }) =>
    map([
      ["victim", cycle[0] ?? ""],
      ["db", db],
      ["key", key],
      ["cycle", [...cycle]],
      ["ago-ms", Math.max(0, nowMs - atMs)],
    ]),
  );
}
