/**
 * Checks that an acknowledged write has been applied by the time of its reply, and that a rejected write is
 * never applied.
 */
import type { LockOutcome } from "../../support/events.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import type { Action, Call } from "../history.ts";
import { changes } from "../history.ts";
import { PUT_SHA } from "../script-engine.ts";
import type { Checker, Step } from "./checker.ts";
import { Violation } from "./checker.ts";

/** Returns a value that uniquely identifies a write, or null if there is none. */
function identityOfOperation(operation: Operation): string | number | null {
  if (operation.kind === "set") return operation.value;
  if (operation.kind === "mset") return operation.values[0] ?? null;
  if (operation.kind === "transaction") {
    const [first] = operation.operations;
    return first === undefined ? null : identityOfOperation(first);
  }
  if (operation.kind === "increment") return Number(operation.by);
  if (operation.kind === "command")
    return operation.args[0] === "HINCRBY" ? Number(operation.args[3]) : null;
  if (operation.kind === "expire") return `${operation.key}~${operation.expireMs}`;
  if (operation.kind === "lock-release") return `-${operation.owner}`;
  if (operation.kind === "lock-renew") return `~${operation.owner}/${operation.ttlMs}`;
  if (operation.kind === "lock-break") return `!${operation.reason}`;
  if (operation.kind !== "eval") return null;
  const [owner = "", ttlMs] = operation.args;
  if (operation.sha === PUT_SHA) return owner;
  return ttlMs === undefined ? `-${owner}` : `~${owner}/${ttlMs}`;
}

function identityOfAction(action: Action): string | number | null {
  switch (action.kind) {
    case "acquire":
      return action.owner;
    case "put":
    case "swap":
      return action.value;
    case "add":
      return action.by;
    case "lock":
      return granted(action.owner);
    case "release":
    case "unlock":
      return `-${action.owner}`;
    case "extend":
    case "renew":
      return `~${action.owner}/${action.ttlMs}`;
    case "break":
      return `!${action.reason}`;
    case "expire":
      return `${action.key}~${action.ttlMs}`;
    case "get":
    case "watch":
    case "get-all":
    case "ttl":
    case "token":
      return null;
  }
}

/** Returns the identifier of a grant to `owner`. A lock request counts as applied only once it is granted. */
function granted(owner: string): string {
  return `+${owner}`;
}

/** The identifier that a node assigned to a lock request. */
export function requestName({
  node,
  boot,
  request,
}: Pick<LockOutcome, "node" | "boot" | "request">): string {
  return `${node}.${boot}.${request}`;
}

export class Acknowledged implements Checker {
  readonly name = "what is acknowledged is applied, what is refused is not";
  /** The true time at which each write was first applied by any replica. */
  readonly #applied = new Map<string | number, number>();
  readonly #highest: number[];
  /** The owner of each lock request, by request identifier. */
  readonly #owners = new Map<string, string>();

  constructor(groups: number) {
    this.#highest = Array.from({ length: groups }, () => 0);
  }

  /** When the write of a call was first applied, or null when it never was. */
  appliedMs(call: Call): number | null {
    const identity = identityOfAction(call.action);
    return identity === null ? null : (this.#applied.get(identity) ?? null);
  }

  readonly stepKinds = ["applied", "returned"] as const;

  onStep(step: Step): void {
    if (step.kind === "applied") {
      if (step.index <= (this.#highest[step.group] ?? 0)) return;
      this.#highest[step.group] = step.index;
      for (const [index, operation] of step.entry.operations.entries()) {
        const identity = identityOfOperation(operation);
        if (identity !== null) this.#note(identity, step.nowMs);
        if (operation.kind !== "lock-acquire") continue;
        this.#owners.set(requestName(operation), operation.owner);
        if (Array.isArray(step.replies[index])) this.#note(granted(operation.owner), step.nowMs);
      }
      for (const outcome of step.outcomes) {
        const owner = this.#owners.get(requestName(outcome));
        if (owner !== undefined && Array.isArray(outcome.reply)) {
          this.#note(granted(owner), step.nowMs);
        }
      }
    } else if (step.kind === "returned") {
      const { call } = step;
      if (call.outcome !== "answered" || !changes(call.action)) return;
      if (call.action.kind === "lock" && call.reply === null) return;
      if (this.appliedMs(call) === null) {
        throw new Violation(this.name, `call ${call.id} is answered but no replica has applied it`);
      }
    }
  }

  #note(identity: string | number, nowMs: number): void {
    if (!this.#applied.has(identity)) this.#applied.set(identity, nowMs);
  }

  onHistory(history: readonly Call[]): void {
    // A retry is the same write as its first attempt, so the log cannot tell them apart.
    const accepted = history.filter(({ outcome }) => outcome !== "refused");
    const mayHaveRun = new Set(accepted.map(({ action }) => identityOfAction(action)));
    for (const call of history) {
      if (call.outcome !== "refused" || mayHaveRun.has(identityOfAction(call.action))) continue;
      if (this.appliedMs(call) !== null) {
        throw new Violation(this.name, `call ${call.id} was refused and is applied all the same`);
      }
    }
  }
}
