/** Cancels a lock request in its group, and passes on what the group reports, see `machine/locks/cancel.ts`. */
import type { ErrorReply, Reply } from "../base/reply.ts";
import { keySlot } from "../base/slots/key-slots.ts";
import type {
  LockAcquireAllOperation,
  LockAcquireOperation,
  LockWithdrawOperation,
} from "../machine/locks/lock-operation.ts";
import { isNxRequest } from "../machine/locks/polling/nx-request.ts";
import { giveUpOperation } from "../machine/locks/release.ts";
import type { Operation } from "../machine/operation.ts";
import { holdsOf } from "./grant-check.ts";
import type { GroupRequest, RequestHost } from "./group-request.ts";
import type { Anchor } from "./lane.ts";
import type { CleanupOptions } from "./lock-cleanups.ts";
import type { Outcome } from "./wait-reply.ts";
import { outcomeOf } from "./wait-reply.ts";
import type { WaitUndo } from "./wait-undo.ts";
import { reportsOutcomes } from "./wait-undo.ts";

export type Acquire = LockAcquireOperation | LockAcquireAllOperation;

interface Cancellation {
  readonly request: GroupRequest;
  readonly operation: Acquire;
  readonly withdrawal: LockWithdrawOperation;
  /** Null unless the request is a named wait. */
  readonly undo: WaitUndo | null;
  readonly cause: ErrorReply | null;
  readonly isGivenUp: boolean;
  /** Returns what the group has said about the request so far. The command's reply may arrive after this call. */
  facts(): { readonly hadNoHold: boolean; readonly grant: Reply };
  done(outcome: Outcome): void;
}

export function cancelLockRequest({ context, cleanups }: RequestHost, what: Cancellation): void {
  const { request, operation, withdrawal, undo, isGivenUp } = what;
  if (undo !== null) {
    undo.cancel(what.cause, isGivenUp, (outcome) =>
      what.done(undo.knowsEarlierHolds ? outcome : checkedUndo(what, outcome)),
    );
    return;
  }
  const options = { behind: request.session, ...anchorsOf(request, keysOf(operation)) };
  if (reportsOutcomes(context)) {
    const update = (): Operation => cancelOperation(what);
    const done = (reply: Reply): void => what.done(outcomeOf(reply));
    cleanups.send(request.firstGroup, update(), { ...options, update, done });
  } else {
    const done = (reply: Reply): void => what.done(withdrawalOutcome(what, reply));
    const sent = isGivenUp ? giveUpOperation(withdrawal) : withdrawal;
    cleanups.send(request.firstGroup, sent, { ...options, done });
  }
}

function cancelOperation(what: Cancellation): Operation {
  const { request, operation, withdrawal, isGivenUp } = what;
  const { hadNoHold, grant } = what.facts();
  const holds = Array.isArray(grant) ? holdsOf(request.key, grant) : [];
  return {
    ...withdrawal,
    kind: "wait-cancel",
    db: operation.db,
    locks: keysOf(operation),
    owner: operation.owner,
    tokens: holds.map(([, token]) => token),
    isAll: operation.kind === "lock-acquire-all",
    isExclusive: operation.mode === "exclusive",
    hadNoHold,
    isGivenUp,
  };
}

/** Below the feature level, an undo overlooks what a request has done to an earlier hold. */
function checkedUndo(what: Cancellation, outcome: Outcome): Outcome {
  return outcome === "nothing-left" && !what.facts().hadNoHold ? "unknown" : outcome;
}

/** Below the feature level, the group reports only whether it has removed anything, or the grant of an NX request. */
function withdrawalOutcome(what: Cancellation, reply: Reply): Outcome {
  if (Array.isArray(reply)) return { kept: reply };
  const { hadNoHold, grant } = what.facts();
  const isWhole = keysOf(what.operation).length === 1 || isNxRequest(what.withdrawal);
  const isGone = reply === 1 ? isWhole : reply === 0 && hadNoHold && grant === null;
  return isGone ? "nothing-left" : "unknown";
}

export function keysOf(operation: Acquire): readonly string[] {
  return operation.kind === "lock-acquire" ? [operation.key] : operation.keys;
}

/** A lock that the owner already held does not move with the newly granted ones, so a cleanup follows every key. */
export function anchorsOf(
  anchor: Anchor,
  keys: readonly string[],
): Pick<CleanupOptions, "anchor" | "otherAnchors"> {
  const { db } = anchor;
  const bySlot = new Map(keys.map((key) => [keySlot(db, key), { db, key, ticket: 0 }]));
  bySlot.delete(keySlot(db, anchor.key));
  return { anchor, otherAnchors: [...bySlot.values()] };
}
