/**
 * Checks that no lease ends early in true time.
 *
 * Leases are measured in group time, so it is enough that group time never runs faster than true time. The
 * true time between any two timestamps of a group must be at least their difference, minus the allowed drift.
 * A running minimum compares each timestamp with all earlier ones.
 */
import type { GroupId, LogIndex } from "../../../src/base/ids.ts";
import { markOf } from "./agreement.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

/** The tolerance for comparing two timestamps that are rounded to whole milliseconds. */
const ROUNDING_MS = 2;

interface Proposed {
  /** The stamp was taken within these true times. */
  readonly fromMs: number;
  readonly toMs: number;
}

export class GroupTimeIsSlow implements Checker {
  readonly name = "group time is not faster than true time";
  readonly #rate: number;
  readonly #proposed: Map<LogIndex, Map<number, Proposed>>[];
  readonly #committed: (group: GroupId, index: LogIndex) => number | null;
  readonly #applied: LogIndex[];
  readonly #leastMs: number[];
  readonly #turnBeganMs: () => number;

  constructor(options: {
    readonly groups: number;
    readonly driftPpm: number;
    readonly committed: (group: GroupId, index: LogIndex) => number | null;
    /** Returns the start time of the current event loop iteration. No timestamp taken in the turn is earlier. */
    readonly turnBeganMs: () => number;
  }) {
    // Allowed by guarantees.md: "Monotonic clocks run at the right rate, within 0.1%"
    this.#rate = 1 + options.driftPpm / 1_000_000;
    this.#committed = options.committed;
    this.#turnBeganMs = options.turnBeganMs;
    this.#proposed = Array.from({ length: options.groups }, () => new Map());
    this.#applied = Array.from({ length: options.groups }, () => 0);
    this.#leastMs = Array.from({ length: options.groups }, () => Infinity);
  }

  readonly stepKinds = ["proposed", "applied"] as const;

  onStep(step: Step): void {
    if (step.kind === "proposed") {
      const proposed = this.#proposed[step.group];
      const values = proposed?.get(step.index) ?? new Map<number, Proposed>();
      proposed?.set(step.index, values);
      const mark = markOf(step.value);
      if (!values.has(mark)) {
        values.set(mark, { fromMs: this.#turnBeganMs(), toMs: step.nowMs });
      }
    } else if (step.kind === "applied") {
      this.#stamped(step);
    }
  }

  #stamped({ group, index, entry, isVoid }: Extract<Step, { kind: "applied" }>): void {
    if (index <= (this.#applied[group] ?? 0)) return;
    this.#applied[group] = index;
    const mark = this.#committed(group, index);
    const proposed = mark === null ? undefined : this.#proposed[group]?.get(index)?.get(mark);
    this.#proposed[group]?.delete(index);
    // Neither a no-op nor a void (skipped) entry advances group time.
    if (proposed === undefined || isVoid) return;
    const least = this.#leastMs[group] ?? Infinity;
    const aheadMs = entry.nowMs - proposed.toMs * this.#rate - least;
    if (aheadMs > ROUNDING_MS) {
      throw new Violation(
        this.name,
        `the stamp of log index ${index} of group ${group} is ${aheadMs.toFixed(1)} ms ahead: leases end early`,
      );
    }
    const own = entry.nowMs - proposed.fromMs * this.#rate;
    if (own < least) this.#leastMs[group] = own;
  }
}
