/**
 * Deadlocks: no victim without a cycle, one victim for each, the youngest, and no cycle that stays.
 *
 * Who waits for whom is taken from the twins of the groups, each edge with the true time at which it
 * came and went. A victim is just where the owners that its error names waited for one another all at
 * one moment, behind those very requests for the first time: cycles that share a waiter may each have a
 * victim of their own. What is found may be carried out late: the moment need not be the last one.
 *
 * How long somebody has waited is a matter of group time, which stands still while a group has no leader;
 * and groups are asked at different times. So another one must have waited for clearly less.
 */
import type { GroupId, Millis } from "../../../src/base/ids.ts";
import type { LockMachineTwin } from "../../twin/lock-machine.twin.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";
import type { Refused } from "./lock-queue.ts";

interface Edge {
  readonly group: GroupId;
  /** Its place, which it keeps when it moves. */
  readonly waiter: string;
  /** By group time. */
  readonly arrivedMs: Millis;
  readonly owner: string;
  readonly holder: string;
  readonly fromMs: number;
  /** `Infinity` while it is there. */
  untilMs: number;
}

/** What a run allows for. */
export interface DeadlockTerms {
  /** How long a cycle may stay while nothing is broken. */
  readonly patienceMs: Millis;
  /** Of two who have waited for nearly the same time either may be taken for the younger. */
  readonly skewMs: Millis;
}

/** The time of a group when its newest entry was applied first. */
interface GroupTime {
  readonly groupMs: Millis;
  readonly trueMs: Millis;
}

export class LockDeadlocks implements Checker {
  readonly name = "a deadlock has one victim, and no victim is without one";
  readonly #twins: () => readonly LockMachineTwin[];
  readonly #terms: DeadlockTerms;
  readonly #times = new Map<GroupId, GroupTime>();
  /** By group: the edges that are there, by name. */
  readonly #present = new Map<number, Map<string, Edge>>();
  /** By owner that waits. */
  readonly #edges = new Map<string, Edge[]>();
  /** Cycles that had their victim, by their waiters. */
  readonly #broken = new Set<string>();

  constructor(twins: () => readonly LockMachineTwin[], terms: DeadlockTerms) {
    this.#twins = twins;
    this.#terms = terms;
  }

  onStep(step: Step): void {
    if (step.kind !== "applied") return;
    const twin = this.#twins()[step.group];
    if (twin === undefined) return;
    this.#passes(step.group, twin, step.nowMs);
    if (twin.touched.size > 0 || (step.transfers?.size ?? 0) > 0)
      this.#update(step.group, twin, step.nowMs);
  }

  /** A victim was refused; told before it has left its queue. */
  refused({ group, cycle }: Refused, nowMs: number): void {
    const twin = this.#twins()[group];
    if (twin !== undefined) {
      this.#passes(group, twin, nowMs);
      this.#update(group, twin, nowMs);
    }
    const links = cycle
      .slice(0, -1)
      .map((owner, index) =>
        (this.#edges.get(owner) ?? []).filter(({ holder }) => holder === cycle[index + 1]),
      );
    const moments = links.flat().map(({ fromMs }) => fromMs);
    // At the moment at which a request took the place of another, both are there.
    const cycles = moments
      .flatMap((ms) => [
        links.flatMap((edges) => edges.find((edge) => isThere(edge, ms)) ?? []),
        links.flatMap((edges) => edges.findLast((edge) => isThere(edge, ms)) ?? []),
      ])
      .filter((edges) => edges.length === links.length);
    if (cycles.length === 0) {
      throw new Violation(
        this.name,
        `${cycle.join(" -> ")} is refused, but at no moment did they all wait for one another`,
      );
    }
    const fresh = cycles.filter((edges) => !this.#broken.has(nameOf(edges)));
    if (fresh.length === 0) {
      throw new Violation(this.name, `${cycle.join(" -> ")} is refused, the second of one cycle`);
    }
    const just = fresh.find((edges) => this.#isYoungest(edges, nowMs));
    if (just === undefined) {
      throw new Violation(this.name, `${cycle.join(" -> ")} is refused, and not the youngest`);
    }
    this.#broken.add(nameOf(just));
  }

  /** Called now and then while nothing is broken, which has been so since `calmMs`. */
  look(nowMs: number, calmMs: number): void {
    const sinceMs = nowMs - this.#terms.patienceMs;
    const cycle = sinceMs < calmMs ? null : this.#findCycle(sinceMs);
    if (cycle === null) return;
    throw new Violation(
      this.name,
      `${cycle} has waited for itself, or others have, since ${sinceMs.toFixed(0)} ms`,
    );
  }

  #passes(group: GroupId, { nowMs: groupMs }: LockMachineTwin, trueMs: number): void {
    if (this.#times.get(group)?.groupMs !== groupMs) this.#times.set(group, { groupMs, trueMs });
  }

  /** Whether none of the others has surely waited for less than the first. */
  #isYoungest([victim, ...others]: readonly Edge[], nowMs: number): boolean {
    const leastMs = victim === undefined ? 0 : this.#waitedMs(victim, 0);
    return others.every((edge) => this.#waitedMs(edge, nowMs) + this.#terms.skewMs >= leastMs);
  }

  /** By the last stamp of the group, or further on to `nowMs`. */
  #waitedMs({ group, arrivedMs }: Edge, nowMs: number): number {
    const { groupMs, trueMs } = this.#times.get(group) ?? { groupMs: 0, trueMs: 0 };
    return groupMs + Math.max(0, nowMs - trueMs) - arrivedMs;
  }

  #update(group: GroupId, twin: LockMachineTwin, nowMs: number): void {
    const present = this.#present.get(group) ?? new Map<string, Edge>();
    this.#present.set(group, present);
    const now = new Set<string>();
    for (const { place, arrivedMs, owner, holder } of twin.edges()) {
      const name = `${place} ${holder}`;
      now.add(name);
      if (present.has(name)) continue;
      const waiter = String(place);
      const times = { arrivedMs, fromMs: nowMs, untilMs: Infinity };
      const edge: Edge = { group, waiter, owner, holder, ...times };
      present.set(name, edge);
      const edges = this.#edges.get(owner);
      if (edges === undefined) this.#edges.set(owner, [edge]);
      else edges.push(edge);
    }
    for (const [name, edge] of present) {
      if (now.has(name)) continue;
      edge.untilMs = nowMs;
      present.delete(name);
    }
  }

  /** An owner that has waited for itself since then, or null. */
  #findCycle(sinceMs: number): string | null {
    const next = new Map<string, Set<string>>();
    for (const present of this.#present.values()) {
      for (const { owner, holder, fromMs } of present.values()) {
        if (fromMs > sinceMs) continue;
        const holders = next.get(owner) ?? new Set<string>();
        next.set(owner, holders.add(holder));
      }
    }
    for (const start of next.keys()) {
      const seen = new Set<string>();
      const queue = [...(next.get(start) ?? [])];
      for (let owner = queue.pop(); owner !== undefined; owner = queue.pop()) {
        if (owner === start) return start;
        if (seen.has(owner)) continue;
        seen.add(owner);
        queue.push(...(next.get(owner) ?? []));
      }
    }
    return null;
  }
}

function nameOf(cycle: readonly Edge[]): string {
  return cycle
    .map(({ waiter }) => waiter)
    .sort()
    .join(" ");
}

function isThere({ fromMs, untilMs }: Edge, ms: number): boolean {
  return fromMs <= ms && ms <= untilMs;
}
