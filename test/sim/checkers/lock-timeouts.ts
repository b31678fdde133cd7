/**
 * Checks that a lock request which waits does not return nil early.
 *
 * Promised by locks.md: "A call with WAIT returns nil only if its time has run out, CLIENT UNBLOCK has ended it"
 */
import type { GroupId } from "../../../src/base/ids.ts";
import { FEATURES } from "../../../src/machine/feature-level.ts";
import type { LockCall } from "../lock-history.ts";
import { claimOf } from "../lock-history.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

export class LockTimeouts implements Checker {
  readonly name = "a wait returns nil only when its time has run out";
  readonly stepKinds = ["told", "applied"] as const;
  readonly #slowest: number;
  /** When each group was first seen at the feature level of this promise, or `Infinity`. */
  readonly #sinceMs = new Map<GroupId, number>();

  constructor(driftPpm: number) {
    this.#slowest = 1 - (2 * driftPpm) / 1_000_000;
  }

  onStep(step: Step): void {
    if (step.kind === "told") this.#told(step.call);
    else if (step.kind === "applied" && (this.#sinceMs.get(step.group) ?? Infinity) === Infinity) {
      const isPromised = step.entry.level >= FEATURES.cancelledWaits;
      this.#sinceMs.set(step.group, isPromised ? step.nowMs : Infinity);
    }
  }

  #told(call: LockCall): void {
    const { outcome, reply, interrupted, invokedMs, returnedMs } = call;
    const claim = claimOf(call);
    if (claim === null || outcome !== "answered" || reply !== null || interrupted) return;
    if (claim.kind === "lock-acquire" && (claim.token ?? "") !== "") return;
    if (invokedMs < Math.max(...this.#sinceMs.values())) return;
    const waitedMs = returnedMs - invokedMs;
    if (waitedMs >= claim.waitMs * this.#slowest - 1) return;
    throw new Violation(
      this.name,
      `${claim.owner} got nil after ${waitedMs} of ${claim.waitMs} ms`,
    );
  }
}
