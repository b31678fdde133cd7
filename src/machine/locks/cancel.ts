/**
 * Cancels a lock request, and reports what is left of it [L20].
 *
 * A waiter and a new hold can be removed. A request's change to an earlier hold of its owner cannot be undone: it may
 * have downgraded that hold, raised its count or changed its binding, and the hold may have ended as a result.
 */
import type { Reply } from "../../base/reply.ts";
import { keySlot } from "../../base/slots/key-slots.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { OperationOf } from "../operation.ts";
import type { Grant } from "./grant.ts";
import { findGrant, grantReply, grantsReply } from "./grant.ts";
import { lockOf } from "./lock-facts.ts";
import { isNxRequest } from "./polling/nx-request.ts";
import { giveUp, withdraw } from "./release.ts";
import { isHoldEnding } from "./sessions.ts";

/** The replies to `wait-cancel` and `wait-undo`. A result that stays in effect is returned as an array of one element. */
export const UNDO = { unknown: 0, nothingLeft: 1, hasResult: 2 } as const;

export function cancelRequest(keyspace: Keyspace, operation: OperationOf<"wait-cancel">): Reply {
  const { session, node, boot, request, db, locks: keys, owner, tokens } = operation;
  const { sessions, holders } = keyspace.locks;
  const wasWaiting = sessions.waiterOf(operation) !== null;
  const isAllNew = holders.ofRequest(session, node, boot, request).length === keys.length;
  const withdrawal = { kind: "lock-give-up", session, node, boot, request } as const;
  const found = (operation.isGivenUp ? giveUp : withdraw)(keyspace, withdrawal);
  if (wasWaiting) return UNDO.nothingLeft;
  if (Array.isArray(found)) return [found];
  const { hasMoved, slots } = keyspace.ownership;
  if (hasMoved && keys.some((key) => !slots.has(keySlot(db, key)))) return UNDO.unknown;
  // The value of an NX request does not identify its client.
  if (isNxRequest(operation)) return operation.hadNoHold ? UNDO.nothingLeft : UNDO.unknown;

  const holds = keys.flatMap((key) => findGrant(keyspace, { db, key, owner, token: "" }) ?? []);
  const isUntouched = (hold: Grant): boolean => operation.isExclusive && survivesUpgrade(hold);
  if ((isAllNew || operation.hadNoHold) && holds.every(isUntouched)) return UNDO.nothingLeft;

  const kept = tokens.flatMap(
    (token, at) => findGrant(keyspace, { db, key: keys[at] ?? "", owner, token }) ?? [],
  );
  const [first] = kept;
  if (first === undefined || kept.length !== keys.length) return UNDO.unknown;
  if (kept.some(({ holder }) => isHoldEnding(holder))) return UNDO.unknown;
  return [operation.isAll ? grantsReply(keyspace, kept) : grantReply(keyspace, first)];
}

/** True for a shared hold that is the same after an upgrade has ended. An upgrade drops additional bindings. */
function survivesUpgrade({ item, holder }: Grant): boolean {
  return lockOf(item)?.mode === "shared" && holder?.bind !== true;
}

/** True if a request in this mode would repeat, re-enter or downgrade a hold, and not acquire or upgrade it. */
export function changesHold(
  keyspace: Keyspace,
  { db, owner, mode }: { readonly db: number; readonly owner: string; readonly mode: string },
  key: string,
): boolean {
  const hold = findGrant(keyspace, { db, key, owner, token: "" });
  return hold !== null && !(mode === "exclusive" && survivesUpgrade(hold));
}
