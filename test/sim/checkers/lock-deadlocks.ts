/**
 * Checks deadlock detection: every victim is in a cycle, each cycle has one victim (its youngest waiter), and
 * no cycle persists.
 *
 * The wait-for graph comes from the groups' reference models. Each edge records the true times at which it
 * appeared and disappeared. A victim is justified if the owners named in its error all waited for one another
 * at one moment, and that exact set of requests has had no victim yet. Cycles that share a waiter may each
 * have a victim. The moment may be in the past, because a victim may be aborted some time after detection.
 *
 * Waiting time is measured in group time, which stops while a group has no leader, and groups are queried at
 * different times. The choice of victim is therefore wrong only if another waiter is clearly younger.
 */
import type { GroupId, LogIndex, Millis } from "../../../src/base/ids.ts";
import type { LockMachineTwin } from "../../twin/lock-machine.twin.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";
import type { Refused } from "./lock-queue.ts";

interface Edge {
  readonly group: GroupId;
  /** Identifies the waiter by its queue place, which survives a slot move. */
  readonly waiter: string;
  /** The arrival time, in group time. */
  readonly arrivedMs: Millis;
  readonly owner: string;
  readonly holder: string;
  readonly fromMs: number;
  /** `Infinity` while the edge exists. */
  untilMs: number;
}

/** The tolerances of the deadlock check. */
export interface DeadlockTerms {
  /**
   * How long a cycle may persist while there are no faults.
   *
   * Allowed by locks.md: "Deadlocks are found within a second"
   */
  readonly patienceMs: Millis;
  /**
   * If two waiting times differ by less than this, either waiter may count as the younger.
   *
   * Allowed by locks.md: "Across groups and failovers, the rejected request may not be the newest one, and the cycle may
   * just have dissolved."
   */
  readonly skewMs: Millis;
}

/** The group time and true time at which a group's newest entry was first applied. */
interface GroupTime {
  readonly groupMs: Millis;
  readonly trueMs: Millis;
}

export class LockDeadlocks implements Checker {
  readonly name = "a deadlock has one victim, and no victim is without one";
  readonly #twins: () => readonly LockMachineTwin[];
  readonly #terms: DeadlockTerms;
  readonly #times = new Map<GroupId, GroupTime>();
  /** The newest applied log index of each group. */
  readonly #highest: LogIndex[] = [];
  /** The current edges, by group and name. */
  readonly #present = new Map<number, Map<string, Edge>>();
  /** The edges, by waiting owner. */
  readonly #edges = new Map<string, Edge[]>();
  /** The cycles that already have a victim, identified by their waiters. */
  readonly #broken = new Set<string>();

  constructor(twins: () => readonly LockMachineTwin[], terms: DeadlockTerms) {
    this.#twins = twins;
    this.#terms = terms;
  }

  readonly stepKinds = ["applied"] as const;

  onStep(step: Step): void {
    if (step.kind !== "applied") return;
    const twin = this.#twins()[step.group];
    if (twin === undefined) return;
    this.#passes(step.group, twin, step.nowMs);
    // The reference model changes only when the first replica applies an entry.
    if (step.index <= (this.#highest[step.group] ?? 0)) return;
    this.#highest[step.group] = step.index;
    if (twin.touched.size > 0 || (step.transfers?.size ?? 0) > 0)
      this.#update(step.group, twin, step.nowMs);
  }

  /** Checks a deadlock victim. Call this before the victim leaves its queue. */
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
    // At the instant when one request replaces another, both edges exist.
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

  /** Call this periodically while there are no faults. `calmMs` is when the fault-free period began. */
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

  /** True unless another waiter has certainly waited for less time than the victim. */
  #isYoungest([victim, ...others]: readonly Edge[], nowMs: number): boolean {
    const leastMs = victim === undefined ? 0 : this.#waitedMs(victim, 0);
    return others.every((edge) => this.#waitedMs(edge, nowMs) + this.#terms.skewMs >= leastMs);
  }

  /** Returns the waiting time up to the group's last timestamp, extrapolated to `nowMs` if that is later. */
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

  /** Returns an owner in a cycle that has existed since `sinceMs`, or null. */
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
