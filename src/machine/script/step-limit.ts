/**
 * The step limit of scripts and transactions, which an operator can raise. Every group stores it, and passes it on to a
 * group that receives its first slots and to the first group of a cluster that splits off.
 */
import { OPERATION_STEPS_MAX } from "../../base/limits.ts";
import type { ErrorReply } from "../../base/reply.ts";
import { namingStepLimit, tooManySteps } from "../error-replies.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";

type Store = Pick<Keyspace, "documents">;

/** Returns undefined unless the limit is raised. */
export function raisedStepLimit(store: Store): number | undefined {
  const steps = stepLimitOf(store);
  return steps === OPERATION_STEPS_MAX ? undefined : steps;
}

export function stepLimitOf({ documents }: Store): number {
  const text = documents.get("step-limit");
  return text === "" ? OPERATION_STEPS_MAX : Number(text);
}

/** Stores nothing while the limit keeps its default. */
export function setStepLimit(store: Store, steps = OPERATION_STEPS_MAX): void {
  if (steps !== stepLimitOf(store)) store.documents.set("step-limit", String(steps));
}

/** Returns the error for a script or transaction that has exceeded the limit. */
export function stepLimitError(keyspace: Keyspace): ErrorReply {
  const steps = stepLimitOf(keyspace);
  return namingStepLimit(tooManySteps(steps), steps);
}
