/**
 * Limits a bug in the handling of one request to that request's connection.
 *
 * If the node stopped instead, an agent or a retrying client would carry the request to every node in turn. Closing the
 * connection is safe only for code that changes no shared state:
 *
 * - Decoding, parsing and encoding see only the request or its reply. Any exception there closes the connection.
 * - Planning a command and shaping its result into a reply also read shared state. A failed assertion there stops the
 *   node, and any other exception closes the connection.
 *
 * An exception anywhere else stops the node.
 */
import { BugError } from "../../base/assert.ts";
import { stackOf } from "../../base/error-message.ts";
import type { Reply } from "../../base/reply.ts";
import type { EveryGroupPlan, GroupPlan, Plan, StepsPlan } from "../../commands/plan.ts";
import type { Session } from "../../commands/session.ts";
import { lookup } from "../../commands/table.ts";
import * as errors from "../error-replies.ts";

/** Returns the warning for the log. `place` says what the node was doing. */
export function failureWarning(place: string, thrown: unknown): string {
  return `closed a connection after an internal error in ${place}; please report this bug: ${stackOf(thrown)}`;
}

/** The plan that replaces a command whose planning threw. Rethrows a {@link BugError} that may concern shared state. */
export function planAfterFailure(thrown: unknown, args: readonly string[], session: Session): Plan {
  if (thrown instanceof BugError && !comesFromParser(thrown, args, session.db)) throw thrown;
  const command = session.lastCommand;
  return {
    kind: "close",
    reply: errors.INTERNAL_ERROR,
    warning: { kind: "internal-error", text: failureWarning(`the command '${command}'`, thrown) },
  };
}

/** A parser sees only the arguments, so it fails in the same way when it runs again. */
function comesFromParser(bug: BugError, args: readonly string[], db: number): boolean {
  try {
    lookup(args)?.spec.parse?.(args, db);
    return false;
  } catch (again) {
    return again instanceof BugError && again.message === bug.message;
  }
}

interface ReplyShaper {
  /** Returns `shape(result)`, or an error that closes the connection if that throws. */
  shaped<Result>(shape: (result: Result) => Reply, result: Result): Reply;
}

/** Returns the plan with its `finish`, `merge` and `next` functions guarded by the connection. */
export function guarded<Kind extends Plan>(plan: Kind, connection: ReplyShaper): Kind;
export function guarded(plan: Plan, connection: ReplyShaper): Plan {
  if (plan.kind === "group") return guardedGroup(plan, connection);
  if (plan.kind === "every-group") return guardedMerge(plan, connection);
  return plan.kind === "steps" ? guardedSteps(plan, connection) : plan;
}

function guardedGroup(plan: GroupPlan, connection: ReplyShaper): GroupPlan {
  const { finish, afterMoves } = plan;
  return {
    ...plan,
    ...(finish && { finish: (reply: Reply) => connection.shaped(finish, reply) }),
    ...(afterMoves && { afterMoves: () => guardedMerge(afterMoves(), connection) }),
  };
}

function guardedMerge(plan: EveryGroupPlan, connection: ReplyShaper): EveryGroupPlan {
  return { ...plan, merge: (replies) => connection.shaped(plan.merge, replies) };
}

function guardedSteps(plan: StepsPlan, connection: ReplyShaper): StepsPlan {
  const next = (result: Reply): Plan => {
    let following: Plan | undefined;
    const reply = connection.shaped(() => ((following = plan.next(result)), null), null);
    return guarded(following ?? { kind: "reply", reply }, connection);
  };
  return { ...plan, first: guarded(plan.first, connection), next };
}

/**
 * Wraps a function that commands call during planning and that reaches the replica. Any exception in it becomes a
 * {@link BugError}, so that {@link planAfterFailure} cannot hide it.
 */
export function fatalOnFailure<Args extends readonly unknown[], Result>(
  action: (...args: Args) => Result,
): (...args: Args) => Result {
  return (...args) => {
    try {
      return action(...args);
    } catch (cause) {
      throw cause instanceof BugError ? cause : new BugError(String(cause), { cause });
    }
  };
}
