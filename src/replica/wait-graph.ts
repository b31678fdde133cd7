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
import { groupBy } from "./group-by.ts";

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

interface Visit {
  readonly node: string;
  readonly edges: readonly GroupEdge[];
  next: number;
}

/** Tarjan's strongly connected components, without recursion: a chain of waiters may be long. */
function components(edges: readonly GroupEdge[]): ReadonlyMap<string, number> {
  const from = groupBy(edges, waits);
  const order = new Map<string, number>();
  const low = new Map<string, number>();
  const component = new Map<string, number>();
  const open: string[] = [];
  const path: Visit[] = [];
  const enter = (node: string): void => {
    order.set(node, order.size);
    low.set(node, order.size - 1);
    open.push(node);
    path.push({ node, edges: from.get(node) ?? [], next: 0 });
  };
  const lower = (node: string, to: number): void => {
    if (to < present(low.get(node), "it was entered")) low.set(node, to);
  };
  for (const start of from.keys()) {
    if (order.has(start)) continue;
    enter(start);
    for (let visit = path.at(-1); visit !== undefined; visit = path.at(-1)) {
      const edge = visit.edges[visit.next];
      visit.next += 1;
      if (edge !== undefined) {
        const next = holds(edge);
        const at = order.get(next);
        if (at === undefined) enter(next);
        else if (!component.has(next)) lower(visit.node, at);
        continue;
      }
      path.pop();
      const lowest = present(low.get(visit.node), "it was entered");
      const parent = path.at(-1);
      if (parent !== undefined) lower(parent.node, lowest);
      if (lowest !== order.get(visit.node)) continue;
      for (let member = open.pop(); member !== undefined; member = open.pop()) {
        component.set(member, lowest);
        if (member === visit.node) break;
      }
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
