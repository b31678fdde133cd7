/** Checks a chaos run with the guarded resource and with the simulator checkers that need only the client history. */
import { Exclusion } from "../sim/checkers/exclusion.ts";
import { Linearizable } from "../sim/checkers/linearizable.ts";
import type { Step } from "../sim/checkers/checker.ts";
import type { Call } from "../sim/history.ts";
import type { GuardedResource } from "./guarded-resource.ts";
import type { History } from "./history.ts";

/** The clock drift that the cluster assumes. Clocks on one machine do not actually drift apart. */
const DRIFT_PPM = 1_000;

/** The share of keys whose histories may be too ambiguous to check in time. More could hide a bug. */
const UNDECIDED_SHARE_MAX = 0.1;

export interface Verdict {
  /** Keys whose whole history was found linearizable. */
  readonly keys: number;
  readonly undecided: number;
}

/** Throws if a guarantee was violated. */
export function judge(
  history: Pick<History, "calls" | "steps">,
  resource: GuardedResource,
): Verdict {
  const { violations } = resource;
  if (violations.length > 0) throw new Error(`at the guarded resource:\n${violations.join("\n")}`);
  const exclusion = new Exclusion(DRIFT_PPM, () => true);
  for (const step of history.steps) {
    if (!cameTooLate(step)) exclusion.onStep(step);
  }
  const observed = observations(history.calls);
  const linearizable = new Linearizable({ driftPpm: DRIFT_PPM }, (call) =>
    mayCount(call, observed),
  );
  linearizable.onHistory(history.calls);
  const { judged, undecided } = linearizable;
  const share = undecided / (judged + undecided);
  if (share > UNDECIDED_SHARE_MAX) throw new Error(`${undecided} keys undecided, ${judged} judged`);
  return { keys: judged, undecided };
}

/**
 * True for a grant whose reply arrived after its lease may have expired. The client does not hold the lock,
 * and another client may.
 */
function cameTooLate(step: Step): boolean {
  if (step.kind !== "returned" || step.call.outcome !== "answered") return false;
  const { action, invokedMs, returnedMs } = step.call;
  return action.kind === "acquire" && invokedMs + action.ttlMs <= returnedMs;
}

/** Every value that somebody has read. */
function observations(calls: readonly Call[]): ReadonlySet<string> {
  const values = new Set<string>();
  for (const { action, outcome, reply } of calls) {
    if (action.kind === "get" && outcome === "answered" && typeof reply === "string") {
      values.add(`${action.key}=${reply}`);
    }
  }
  return values;
}

/**
 * Whether a write with an unknown outcome may be needed to explain a reply. A plain write whose value was
 * never read is not needed, because its key is only ever written and read. All other such writes stay pending
 * until the end.
 */
function mayCount({ action }: Call, observed: ReadonlySet<string>): boolean {
  if (action.kind !== "put") return true;
  return action.keys.some((key) => observed.has(`${key}=${action.value}`));
}
