/** Once a client has received the result of a numbered request, no older request of that acquisition has any effect. */
import { isError } from "../../../src/base/reply.ts";
import type { LockCall } from "../lock-history.ts";
import { claimOf, grantsOf } from "../lock-history.ts";
import type { Tally } from "../tally.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

export class LockOrder implements Checker {
  readonly name = "an older request never undoes a newer one [L17]";
  readonly #tally: Tally;
  /** By ID, the highest number that is known to have been applied. */
  readonly #applied = new Map<string, number>();
  readonly #overtaken = new Set<LockCall>();

  constructor(tally: Tally) {
    this.#tally = tally;
  }

  readonly stepKinds = ["asked", "told"] as const;

  onStep(step: Step): void {
    if (step.kind !== "asked" && step.kind !== "told") return;
    const { call } = step;
    const { ask, outcome, reply } = call;
    if (!("operation" in ask) || !("sequence" in ask.operation)) return;
    const { sequence } = ask.operation;
    if (typeof sequence !== "object") return;
    const { id, number } = sequence;
    const applied = this.#applied.get(id) ?? 0;
    if (step.kind === "asked") {
      if (number < applied) this.#overtaken.add(call);
      return;
    }
    const isOvertaken = this.#overtaken.delete(call);
    if (isError(reply) && reply.text.startsWith("STALE "))
      this.#tally.add("late requests rejected");
    // A node may end a wait with nil before the request has reached its group.
    // Allowed by locks.md: "A call with WAIT returns nil only if its time has run out, CLIENT UNBLOCK has ended it"
    const wasApplied = claimOf(call) === null ? !isError(reply) : grantsOf(call).length > 0;
    if (outcome !== "answered" || !wasApplied) return;
    if (isOvertaken) {
      throw new Violation(this.name, `request ${number} of ${id} was applied after ${applied}`);
    }
    this.#applied.set(id, Math.max(applied, number));
  }
}
