/**
 * Closes only the client's connection if parsing or planning its command throws an unexpected exception.
 *
 * Planning does not change the replicated state, so the node can continue safely. If the node stopped
 * instead, a client that retried the command could crash every node in turn. A failed assertion, or any
 * exception after planning, still stops the node.
 */
import { BugError } from "../base/assert.ts";
import type { Plan } from "../commands/plan.ts";
import * as errors from "./error-replies.ts";

/** The plan that replaces a command whose planning threw. Rethrows a {@link BugError}. */
export function planAfterFailure(thrown: unknown, command: string): Plan {
  if (thrown instanceof BugError) throw thrown;
  const cause = thrown instanceof Error ? (thrown.stack ?? thrown.message) : String(thrown);
  return {
    kind: "close",
    reply: errors.INTERNAL_ERROR,
    warning: {
      kind: "internal-error",
      text: `closed a connection after an internal error in the command '${command}'; please report this bug: ${cause}`,
    },
  };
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
