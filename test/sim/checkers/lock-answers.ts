/**
 * Checks liveness after the faults are healed. Every lock client must get a reply within its wait time plus
 * the request timeout, and every group must act on its deadlines.
 */
import type { LockCall } from "../lock-history.ts";
import { claimOf } from "../lock-history.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

/** An allowance for tick granularity, disk latency and network latency. */
const SLACK_MS = 700;

export class LockAnswers implements Checker {
  readonly name = "every wait is answered in its time [L3]";
  readonly #requestTimeoutMs: number;
  readonly #rate: number;
  readonly #open = new Set<LockCall>();

  constructor(options: { readonly requestTimeoutMs: number; readonly driftPpm: number }) {
    this.#requestTimeoutMs = options.requestTimeoutMs;
    this.#rate = 1 + (2 * options.driftPpm) / 1_000_000;
  }

  readonly stepKinds = ["asked", "told"] as const;

  onStep(step: Step): void {
    if (step.kind === "asked") this.#open.add(step.call);
    else if (step.kind === "told") this.#open.delete(step.call);
  }

  /** Call this periodically after healing. `overdueMs` is how far the groups are behind their deadlines. */
  look(nowMs: number, healedMs: number, overdueMs: number): void {
    for (const call of this.#open) {
      const dueMs = Math.max(call.invokedMs, healedMs) + this.#patienceMs(call) * this.#rate;
      if (nowMs <= dueMs + SLACK_MS) continue;
      throw new Violation(
        this.name,
        `call ${call.id} of client ${call.client} on node ${call.node}, ${call.ask.kind}, has waited since ${call.invokedMs.toFixed(1)} ms`,
      );
    }
    if (nowMs < healedMs + this.#requestTimeoutMs + SLACK_MS || overdueMs <= SLACK_MS * 2) return;
    throw new Violation(
      this.name,
      `something that was due ${overdueMs.toFixed(0)} ms ago has not ended in its group`,
    );
  }

  /** Allowed by guarantees.md: "Requests wait up to --request-timeout (5 seconds) while the followers elect a new leader." */
  #patienceMs(call: LockCall): number {
    const { ask } = call;
    const isPoll = ask.kind === "lock-ticket" || ask.kind === "lock-watch";
    return (isPoll ? ask.waitMs : (claimOf(call)?.waitMs ?? 0)) + this.#requestTimeoutMs;
  }
}
