/**
 * The rules for commands that an agent may send to several nodes. `machine/receipts/README.md` has the design.
 *
 * [S3] A resent write gets its real result or UNKNOWN. A rejection that its group has not stored says nothing about the
 * other copies.
 */
import type { CommandName } from "../base/identity/command-name.ts";
import { isValidName } from "../base/identity/command-name.ts";
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import { resendUnknown } from "../group/error-replies.ts";
import { isUnknown, mayHaveFailed } from "../group/reply-outcome.ts";
import type { RequestContext } from "../group/request.ts";
import type { Operation } from "../machine/operation.ts";
import { needsGuard, operationKeys } from "../machine/operations/table.ts";
import type { LockRequestOperation } from "./lock-replies.ts";

export function isResent(context: RequestContext | undefined): boolean {
  return context?.name?.isResent === true;
}

/**
 * True if a lock request runs under its name. A ticket, a bound lock and a wait without an attempt number belong to the
 * session on one node, which ends them when its client leaves, so no other node may deliver them.
 */
export function hasReceipt(
  context: RequestContext | undefined,
  operation: LockRequestOperation,
): boolean {
  if (context?.name?.attempt !== undefined) return true;
  if (operation.kind === "element" || operation.waitMs > 0 || operation.bind) return false;
  return !(operation.kind === "lock-acquire" && operation.async);
}

/** Returns the reply to a write that this node rejects with `error`. */
export function rejectionOfWrite(context: RequestContext | undefined, error: Reply): Reply {
  return isResent(context) && isError(error) && !isUnknown(error) ? resendUnknown(error) : error;
}

/** Returns the reply to a write that was passed to its group. Every rejection that is not stored is a temporary error. */
export function resultOfWrite(context: RequestContext | undefined, reply: Reply): Reply {
  return mayHaveFailed(reply) ? rejectionOfWrite(context, reply) : reply;
}

/** Makes a resent read fail if a later write of its stream has run on one of its keys [S4]. */
export function inStreamOrder(
  context: RequestContext | undefined,
  operation: Operation,
): Operation {
  const name = context?.name;
  if (name?.isResent !== true || !isValidName(name)) return operation;
  return asResentRead(name, operation);
}

export type ReadName = Pick<CommandName, "user" | "stream" | "offset" | "stamp">;

/** Wraps a read that has keys, so that its group compares it with the receipts and fences of its stream. */
export function asResentRead(name: ReadName, operation: Operation): Operation {
  const mayHaveScript = operation.kind === "eval" || operation.kind === "transaction";
  const hasKeys = mayHaveScript || operationKeys(operation).length > 0;
  if (operation.kind === "resent-read" || needsGuard(operation) || !hasKeys) return operation;
  const { user, stream, offset, stamp } = name;
  return { kind: "resent-read", user, stream, offset, stamp, operation };
}
