/**
 * LOCK.WATCH misses no change: it returns nil only if the lock has had the same holders from the client's version until
 * the end of the wait. The holders come from the reference model, not from the event stream that LOCK.WATCH relies on.
 */
import type { GroupId, LogIndex } from "../../../src/base/ids.ts";
import type { LockMachineTwin } from "../../twin/lock-machine.twin.ts";
import type { LockCall } from "../lock-history.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

interface Change {
  readonly version: number;
  /** The true time at which the first replica applied the change. */
  readonly appliedMs: number;
}

export class LockWatch implements Checker {
  readonly name = "LOCK.WATCH misses no change";
  readonly #twins: () => readonly LockMachineTwin[];
  /**
   * The share of a wait that has surely passed in true time, even on a node whose clock runs fast.
   *
   * Allowed by guarantees.md: "Monotonic clocks run at the right rate, within 0.1%"
   */
  readonly #slowest: number;
  readonly #checkedIndex = new Map<GroupId, LogIndex>();
  readonly #holders = new Map<string, string>();
  readonly #changes = new Map<string, Change[]>();

  constructor(twins: () => readonly LockMachineTwin[], driftPpm: number) {
    this.#slowest = 1 - (2 * driftPpm) / 1_000_000;
    this.#twins = twins;
  }

  readonly stepKinds = ["applied", "told"] as const;

  onStep(step: Step): void {
    if (step.kind === "applied") this.#applied(step);
    else if (step.kind === "told") this.#told(step.call);
  }

  #applied(step: Extract<Step, { kind: "applied" }>): void {
    const { group, index, isVoid, machine, nowMs } = step;
    const twin = this.#twins()[group];
    if (twin === undefined || isVoid || index <= (this.#checkedIndex.get(group) ?? 0)) return;
    this.#checkedIndex.set(group, index);
    // A lock that leaves the group loses its holders there, which is not a change.
    const hasMoves = (step.transfers?.size ?? 0) > 0;
    for (const key of twin.touched) {
      const holders = (twin.find(0, key)?.holders ?? []).map(({ owner }) => owner).join(" ");
      const before = this.#holders.get(key) ?? holders;
      if (hasMoves) this.#holders.delete(key);
      else this.#holders.set(key, holders);
      if (hasMoves || holders === before) continue;
      const changes = this.#changes.get(key) ?? [];
      changes.push({ version: machine.inspect?.lockVersion ?? index, appliedMs: nowMs });
      this.#changes.set(key, changes);
    }
  }

  #told({ ask, outcome, reply, interrupted, invokedMs, node }: LockCall): void {
    if (ask.kind !== "lock-watch" || outcome !== "answered" || reply !== null) return;
    const { key } = ask.operation;
    const untilMs = invokedMs + (interrupted ? 0 : ask.waitMs * this.#slowest - 1);
    const missed = this.#changes.get(key)?.find(({ version }) => version > ask.version);
    if (missed === undefined || missed.appliedMs >= untilMs) return;
    throw new Violation(
      this.name,
      `node ${node} reports no change of ${key} after version ${ask.version}, but its holders ` +
        `changed in version ${missed.version} at ${missed.appliedMs.toFixed(1)} ms`,
    );
  }
}
