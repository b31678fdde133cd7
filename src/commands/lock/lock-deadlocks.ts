/** LOCK.DEADLOCKS, which shows the wait-for graph of all groups and the most recently resolved deadlocks. */
import { NameSet } from "../../base/collections/name-map.ts";
import { LOCK_EDGES_SHOWN_MAX } from "../../base/limits.ts";
import type { MapReply, Reply } from "../../base/reply.ts";
import type { LockEdge } from "../../machine/locks/lock-views.ts";
import { HIDDEN_OWNER } from "../../machine/locks/owner-names.ts";
import type { LockPlan } from "../plan.ts";
import { firstError } from "../plans.ts";
import type { CommandSpec } from "../spec.ts";
import type { Viewer } from "../access/visibility.ts";
import { maySeeLock, maySeeValues } from "../access/visibility.ts";

/**
 * Parses the reply to `lock-edges`. Each wait-for edge is an array of db, key, waiter, arrival, owner, holder,
 * token and wait time.
 */
export function edgesOf(reply: Reply): LockEdge[] {
  const edges: LockEdge[] = [];
  if (!Array.isArray(reply)) return edges;
  for (const fields of reply as readonly Reply[]) {
    if (!Array.isArray(fields)) continue;
    const [db, key, waiter, arrivedMs, owner, holder, token, waited] = fields as readonly Reply[];
    if (typeof db !== "number" || typeof waiter !== "number") continue;
    if (typeof arrivedMs !== "number" || typeof key !== "string") continue;
    if (typeof owner !== "string" || typeof holder !== "string") continue;
    if (typeof token !== "string") continue;
    const waitedMs = typeof waited === "number" ? waited : 0;
    edges.push({ db, key, waiter, arrivedMs, owner, holder, token, waitedMs });
  }
  return edges;
}

function merge(edges: readonly Reply[], cycles: readonly Reply[], viewer: Viewer): Reply {
  const error = firstError(edges) ?? firstError(cycles);
  if (error !== null) return error;
  const visible = edges.flatMap(edgesOf).filter(({ db, key }) => maySeeLock(viewer, db, key));
  // Only LOCK.* commands wait in the graph, so a holder that also waits has a name. Any other may be a value.
  const names = new NameSet(visible.map(({ db, owner }) => `${db} ${owner}`));
  const isShown = ({ db, holder, token }: LockEdge): boolean =>
    token === "" || names.has(`${db} ${holder}`) || maySeeValues(viewer, db);
  const shown = visible
    .slice(0, LOCK_EDGES_SHOWN_MAX)
    .map((edge) => (isShown(edge) ? edge : { ...edge, holder: HIDDEN_OWNER }));
  const deadlocks = newestFirst(cycles).filter((cycle) =>
    maySeeLock(viewer, Number(fieldOf(cycle, "db")), String(fieldOf(cycle, "key"))),
  );
  return {
    kind: "map",
    entries: [
      ["edges", shown.map(edgeMap)],
      ["deadlocks", deadlocks],
    ],
  };
}

function edgeMap({ db, key, owner, holder, token }: LockEdge): MapReply {
  return {
    kind: "map",
    entries: [
      ["db", db],
      ["key", key],
      ["owner", owner],
      ["waits-for", holder],
      // The token is empty if the blocker is an earlier waiter instead of a holder.
      ["token", token === "" ? null : token],
    ],
  };
}

/** Sorts deadlocks by age, because the timestamps of different groups are not comparable. */
function newestFirst(cycles: readonly Reply[]): Reply[] {
  const all: Reply[] = [];
  for (const reply of cycles) {
    if (Array.isArray(reply)) for (const cycle of reply as readonly Reply[]) all.push(cycle);
  }
  return all.sort((a, b) => agoOf(a) - agoOf(b));
}

function agoOf(cycle: Reply): number {
  return Number(fieldOf(cycle, "ago-ms"));
}

function fieldOf(cycle: Reply, field: string): Reply {
  if (typeof cycle !== "object" || cycle === null || !("kind" in cycle)) return null;
  if (cycle.kind !== "map") return null;
  return cycle.entries.find(([name]) => name === field)?.[1] ?? null;
}

function planDeadlocks(_: readonly string[], session: Viewer): LockPlan {
  return {
    kind: "lock-deadlocks",
    edges: { kind: "lock-edges", count: LOCK_EDGES_SHOWN_MAX, waiters: [] },
    cycles: { kind: "lock-deadlocks" },
    merge: (edges, cycles) => merge(edges, cycles, session),
  };
}

export const lockDeadlocksSpec = {
  name: "lock.deadlocks",
  arity: 1,
  onSwitch: "plain",
  flags: ["readonly", "noscript"],
  revealedKeys: () => "*",
  tips: ["nondeterministic_output", "request_policy:all_shards", "response_policy:special"],
  group: "lock",
  summary: "Returns a map that lists which owners are waiting for which, and the recent deadlocks",
  since: "0.1.0",
  complexity: "O(N) with N waiters, in all groups",
  plan: planDeadlocks,
} as const satisfies CommandSpec;
