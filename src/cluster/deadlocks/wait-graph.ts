/**
 * Finds cycles in the wait-for graph of all groups and selects a victim for each.
 *
 * A node of the graph is a lock owner in one database. The edges are those that `LOCK.DEADLOCKS` shows. The victim of
 * a cycle is its youngest waiter. The victim's edges are removed before the search continues, so cycles that share that
 * waiter need no second victim. The result depends only on the edges, not on their order.
 */
import { present } from "../../base/assert.ts";
import type { GroupId } from "../../base/ids.ts";
import type { LockEdge } from "../../machine/locks/lock-views.ts";
import { groupBy } from "../../base/collections/group-by.ts";

/** A wait-for edge with the group that reported it. */
export interface GroupEdge extends LockEdge {
  readonly group: GroupId;
}

/** A deadlock. The waiting owner of each edge is the holder in the previous edge. */
export interface WaitCycle {
  /** The victim's edge comes first. */
  readonly edges: readonly GroupEdge[];
  readonly victim: GroupEdge;
}

/** Returns up to `max` cycles, each with a different victim. */
export function findCycles(edges: readonly GroupEdge[], max: number): readonly WaitCycle[] {
  const cycles: WaitCycle[] = [];
  let remaining = edges.filter(({ owner, holder }) => owner !== holder);
  while (cycles.length < max) {
    remaining = edgesInCycles(remaining);
    if (remaining.length === 0) break;
    const cycle = shortestCycle(remaining);
    const victim = cycle.reduce((youngest, edge) => (isYounger(edge, youngest) ? edge : youngest));
    const at = cycle.indexOf(victim);
    cycles.push({ edges: [...cycle.slice(at), ...cycle.slice(0, at)], victim });
    remaining = remaining.filter(
      ({ group, waiter }) => group !== victim.group || waiter !== victim.waiter,
    );
  }
  return cycles;
}

/** Lists a cycle's owners for the DEADLOCK error. The list starts and ends with the victim. */
export function ownersOf({ edges, victim }: WaitCycle): readonly string[] {
  return [...edges.map(({ owner }) => owner), victim.owner];
}

function waiterNode({ db, owner }: LockEdge): string {
  return `${db} ${owner}`;
}

function holderNode({ db, holder }: LockEdge): string {
  return `${db} ${holder}`;
}

/** Returns the edges that are part of a cycle, which are the edges inside a strongly connected component. */
function edgesInCycles(edges: readonly GroupEdge[]): GroupEdge[] {
  const component = components(edges);
  return edges.filter(
    (edge) => component.get(waiterNode(edge)) === component.get(holderNode(edge)),
  );
}

/**
 * Maps each node to a representative of its strongly connected component, using Gabow's path-based algorithm. The
 * search is iterative, because a long chain of waiters would overflow the call stack.
 */
function components(edges: readonly GroupEdge[]): ReadonlyMap<string, string> {
  const from = groupBy(edges, waiterNode);
  const component = new Map<string, string>();
  /** The stack of visited nodes that have no component yet. */
  const open: string[] = [];
  /** The index at which each visited node was pushed onto `open`. */
  const indexes = new Map<string, number>();
  /** The indexes in `open` at which a component may start. */
  const roots: number[] = [];
  const path: { readonly node: string; readonly index: number; readonly targets: string[] }[] = [];
  const reach = (node: string): void => {
    const index = indexes.get(node);
    if (index === undefined) {
      indexes.set(node, open.length);
      roots.push(open.length);
      path.push({ node, index: open.length, targets: (from.get(node) ?? []).map(holderNode) });
      open.push(node);
    } else if (!component.has(node)) {
      // This edge closes a cycle, so all nodes pushed after `node` belong to the same component as `node`.
      while (index < (roots.at(-1) ?? 0)) roots.pop();
    }
  };
  for (const start of from.keys()) {
    reach(start);
    for (let visit = path.at(-1); visit !== undefined; visit = path.at(-1)) {
      const target = visit.targets.pop();
      if (target !== undefined) {
        reach(target);
        continue;
      }
      path.pop();
      if (roots.at(-1) !== visit.index) continue;
      roots.pop();
      for (const node of open.splice(visit.index)) component.set(node, visit.node);
    }
  }
  return component;
}

/** Breadth-first search for a shortest cycle through the alphabetically first owner. Every edge must be in a cycle. */
function shortestCycle(edges: readonly GroupEdge[]): readonly GroupEdge[] {
  const from = groupBy([...edges].sort(compareEdges), waiterNode);
  const start = present([...from.keys()].sort()[0], "there are edges");
  const reachedBy = new Map<string, GroupEdge>();
  const queue = [start];
  for (const node of queue) {
    for (const edge of from.get(node) ?? []) {
      const next = holderNode(edge);
      if (reachedBy.has(next)) continue;
      reachedBy.set(next, edge);
      queue.push(next);
    }
    if (reachedBy.has(start)) break;
  }
  const cycle: GroupEdge[] = [];
  for (let at = start; at !== start || cycle.length === 0;) {
    const edge = present(reachedBy.get(at), "every edge is in a cycle");
    cycle.push(edge);
    at = waiterNode(edge);
  }
  return cycle.reverse();
}

function isYounger(edge: GroupEdge, than: GroupEdge): boolean {
  if (edge.waitedMs !== than.waitedMs) return edge.waitedMs < than.waitedMs;
  // Waiter ids show the order of arrival only within one group.
  if (edge.group !== than.group) return edge.group > than.group;
  return edge.waiter > than.waiter;
}

function compareEdges(a: GroupEdge, b: GroupEdge): number {
  if (a.group !== b.group) return a.group - b.group;
  if (a.waiter !== b.waiter) return a.waiter - b.waiter;
  if (a.key !== b.key) return a.key < b.key ? -1 : 1;
  return a.holder < b.holder ? -1 : a.holder > b.holder ? 1 : 0;
}
