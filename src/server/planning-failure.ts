/**
 * Limits the damage of a bug in the code that plans a command to the connection that sent the command.
 *
 * Planning turns client input into a plan and does not change the replicated state. An unexpected exception there
 * ends one connection, whose session may be half changed. Otherwise, a client that retries the command would stop one
 * node after the other. A failed assertion still stops the node, and so does any exception after planning.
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
    warning: `closed a connection after an internal error in the command '${command}'; please report this bug: ${cause}`,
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
