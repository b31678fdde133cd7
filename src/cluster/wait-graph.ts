/**
 * The wait-for graph of all groups, and its cycles: owners that wait for one another for ever.
 *
 * The nodes are owners of a database, the edges are what `LOCK.DEADLOCKS` shows. A cycle is broken by
 * refusing its youngest waiter; what is left is looked through again, so that of cycles that share that
 * waiter none needs another victim. The same edges give the same victims on every node.
 */
import { present } from "../base/assert.ts";
import type { GroupId } from "../base/ids.ts";
import type { LockEdge } from "../machine/locks/lock-event.ts";
import { groupBy } from "../base/group-by.ts";

/** An edge and the group that it is in. */
export interface GroupEdge extends LockEdge {
  readonly group: GroupId;
}

/** Owners that wait in a cycle: the owner of each edge is the holder of the one before. */
export interface WaitCycle {
  /** Beginning with that of the victim. */
  readonly edges: readonly GroupEdge[];
  readonly victim: GroupEdge;
}

/** Cycles to be broken, at most `max`. */
export function findCycles(edges: readonly GroupEdge[], max: number): readonly WaitCycle[] {
  const cycles: WaitCycle[] = [];
  let left = edges.filter(({ owner, holder }) => owner !== holder);
  while (cycles.length < max) {
    left = withinCircles(left);
    if (left.length === 0) break;
    const cycle = cycleFrom(left);
    const victim = cycle.reduce((young, edge) => (isYounger(edge, young) ? edge : young));
    const at = cycle.indexOf(victim);
    cycles.push({ edges: [...cycle.slice(at), ...cycle.slice(0, at)], victim });
    left = left.filter(({ group, waiter }) => group !== victim.group || waiter !== victim.waiter);
  }
  return cycles;
}

/** The owners of a cycle as its error shows them, the victim first and last. */
export function ownersOf({ edges, victim }: WaitCycle): readonly string[] {
  return [...edges.map(({ owner }) => owner), victim.owner];
}

function waits({ db, owner }: LockEdge): string {
  return `${db} ${owner}`;
}

function holds({ db, holder }: LockEdge): string {
  return `${db} ${holder}`;
}

/** Keeps the edges that are in a cycle: those between owners that each lead to the other. */
function withinCircles(edges: readonly GroupEdge[]): GroupEdge[] {
  const component = components(edges);
  return edges.filter((edge) => component.get(waits(edge)) === component.get(holds(edge)));
}

/**
 * The strongly connected component of each node, named by one of its nodes: Gabow's path-based search, without
 * recursion, since a chain of waiters may be long.
 */
function components(edges: readonly GroupEdge[]): ReadonlyMap<string, string> {
  const from = groupBy(edges, waits);
  const component = new Map<string, string>();
  /** Nodes without a component yet, the place that each has had there, and the places at which one may begin. */
  const open: string[] = [];
  const places = new Map<string, number>();
  const roots: number[] = [];
  const path: { readonly node: string; readonly place: number; readonly targets: string[] }[] = [];
  const reach = (node: string): void => {
    const place = places.get(node);
    if (place === undefined) {
      places.set(node, open.length);
      roots.push(open.length);
      path.push({ node, place: open.length, targets: (from.get(node) ?? []).map(holds) });
      open.push(node);
    } else if (!component.has(node)) {
      // A cycle is closed: all that was opened since this node belongs with it.
      while (place < (roots.at(-1) ?? 0)) roots.pop();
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
      if (roots.at(-1) !== visit.place) continue;
      roots.pop();
      for (const node of open.splice(visit.place)) component.set(node, visit.node);
    }
  }
  return component;
}

/** A shortest cycle through the first owner in order, where every edge is in some cycle: breadth first. */
function cycleFrom(edges: readonly GroupEdge[]): readonly GroupEdge[] {
  const from = groupBy([...edges].sort(before), waits);
  const start = present([...from.keys()].sort()[0], "there are edges");
  const cameBy = new Map<string, GroupEdge>();
  const queue = [start];
  for (const node of queue) {
    for (const edge of from.get(node) ?? []) {
      const next = holds(edge);
      if (cameBy.has(next)) continue;
      cameBy.set(next, edge);
      queue.push(next);
    }
    if (cameBy.has(start)) break;
  }
  const cycle: GroupEdge[] = [];
  for (let at = start; at !== start || cycle.length === 0;) {
    const edge = present(cameBy.get(at), "every edge is in a cycle");
    cycle.push(edge);
    at = waits(edge);
  }
  return cycle.reverse();
}

function isYounger(edge: GroupEdge, than: GroupEdge): boolean {
  if (edge.waitedMs !== than.waitedMs) return edge.waitedMs < than.waitedMs;
  // Ids rise within a group only.
  if (edge.group !== than.group) return edge.group > than.group;
  return edge.waiter > than.waiter;
}

function before(a: GroupEdge, b: GroupEdge): number {
  if (a.group !== b.group) return a.group - b.group;
  if (a.waiter !== b.waiter) return a.waiter - b.waiter;
  if (a.key !== b.key) return a.key < b.key ? -1 : 1;
  return a.holder < b.holder ? -1 : a.holder > b.holder ? 1 : 0;
}
