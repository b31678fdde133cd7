/**
 * Chooses the reply to a lock request or blocking pop.
 *
 * [L20] Nil and a temporary error say that the request has left nothing behind. Only the group can know that, so a
 * request that ends without the group's answer returns UNKNOWN.
 */
import { assert } from "../base/assert.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import { CANCELLED_UNKNOWN } from "../group/error-replies.ts";
import { isUnknown, mayHaveFailed } from "../group/reply-outcome.ts";
import { UNDO } from "../machine/locks/cancel.ts";
import { isNegative } from "./lock-replies.ts";

/** The state of a request after its cancellation. `kept` is a result that stays in effect. */
export type Outcome = "nothing-left" | "unknown" | { readonly kept: Reply };

export type Ending =
  /** The request was granted, rejected or timed out. */
  | { readonly by: "decision"; readonly reply: Reply }
  | { readonly by: "cancellation"; readonly outcome: Outcome }
  /** The node has stopped waiting for the group. */
  | { readonly by: "node"; readonly error: Reply };

/** `cause` is the error that explains a cancellation. It is null if there is none, or if the client expects nil. */
export function chooseReply(ending: Ending, cause: ErrorReply | null): Reply {
  if (ending.by === "node") {
    assert(!deniesEffect(ending.error), "only the group can say that nothing happened");
    return ending.error;
  }
  if (ending.by === "decision") {
    const { reply } = ending;
    return isNegative(reply) && !isUnknown(reply) ? (cause ?? reply) : reply;
  }
  const { outcome } = ending;
  if (outcome === "nothing-left") return cause;
  if (outcome === "unknown") return CANCELLED_UNKNOWN;
  assert(!deniesEffect(outcome.kept), "a kept result is an effect");
  return outcome.kept;
}

/** Parses the reply to `wait-cancel` or `wait-undo`. */
export function outcomeOf(reply: Reply): Outcome {
  if (reply === UNDO.nothingLeft) return "nothing-left";
  const kept = Array.isArray(reply) ? (reply[0] as Reply) : null;
  return deniesEffect(kept) ? "unknown" : { kept };
}

function deniesEffect(reply: Reply): boolean {
  return reply === null || (mayHaveFailed(reply) && !isUnknown(reply));
}
