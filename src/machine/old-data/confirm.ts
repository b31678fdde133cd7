/** Applies `lock-confirm`, the second phase of LOCK.ACQUIREALL in old logs. See `provisional-holds.ts`. */
import type { Millis } from "../../base/ids.ts";
import type { Reply } from "../../base/reply.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { Grant } from "../locks/grant.ts";
import { acknowledgeHold, findGrant, leastRemaining, setGrantLease } from "../locks/grant.ts";
import { lockOf } from "../locks/lock-facts.ts";
import type { Asker, LockConfirmOperation } from "../locks/lock-operation.ts";
import type { Holder } from "../locks/lock-records.ts";
import { reentryError } from "../locks/reentry.ts";

/** The state of a request at one of its keys. */
interface KeyState {
  readonly grant: Grant;
  /** The request's unconfirmed grant, or its unconfirmed request for a lock that the owner already holds. */
  readonly holder: Holder;
  /** True if the unconfirmed request conflicts with a hold that the owner has obtained since. */
  readonly conflicts: boolean;
}

/**
 * Confirms a multi-key grant. Returns `[remaining-ms]` of the shortest lease, or 0 if the request has lost a key.
 * Returns 2 if the owner already held one of the keys; the caller must then confirm again with `last` set.
 */
export function confirm(keyspace: Keyspace, operation: LockConfirmOperation): Reply {
  const { locks } = keyspace;
  const { keys, last, ttlMs } = operation;
  const states = keys.map((_, index) => stateOfKey(keyspace, operation, index));
  const hasAllKeys = states.every((state) => state?.conflicts === false);
  if (!hasAllKeys && !last) return 0;
  const grants: Grant[] = [];
  let heldBefore = false;
  for (const state of states) {
    if (state === null) continue;
    const { grant, holder } = state;
    if (state.conflicts) {
      locks.endHolder(holder, "released");
      continue;
    }
    grants.push(grant);
    heldBefore ||= holder.auxiliary;
    if (!holder.auxiliary) {
      confirmIfProvisional(keyspace, grant, ttlMs);
    } else if (last) {
      const { delayMs, superseded } = holder;
      locks.holders.detach(holder);
      locks.touch(holder.lock);
      acknowledgeHold(keyspace, grant, { ...operation, delayMs, superseded });
    } else if (holder.provisional) {
      locks.holders.change(holder);
      holder.provisional = false;
    }
  }
  if (!hasAllKeys) return 0;
  return heldBefore && !last ? 2 : [leastRemaining(keyspace, grants)];
}

/** Makes a provisional hold final: its lease starts, and it stays bound to its session only with BIND. */
export function confirmIfProvisional(keyspace: Keyspace, grant: Grant, ttlMs: Millis): void {
  const { locks } = keyspace;
  const { holder } = grant;
  if (holder?.provisional !== true) return;
  locks.holders.change(holder);
  holder.provisional = false;
  if (!holder.bind) locks.holders.unbind(holder);
  setGrantLease(keyspace, grant, locks.leaseEnd(holder.lock, ttlMs));
}

function stateOfKey(
  keyspace: Keyspace,
  operation: LockConfirmOperation,
  index: number,
): KeyState | null {
  const { db, keys, owner, tokens, reentrant, bind } = operation;
  // An empty token would match any hold.
  const token = tokens[index] ?? "none";
  const grant = findGrant(keyspace, { db, key: keys[index] ?? "", owner, token });
  const lock = grant === null ? null : lockOf(grant.item);
  if (grant === null || lock === null) return null;
  const hold = { lock, owner: lock.mode === "exclusive" ? "" : owner };
  const holder = [grant.holder, ...keyspace.locks.holders.auxiliariesOf(hold)].find(
    (one) => one !== null && belongsTo(one, operation),
  );
  if (holder === undefined || holder === null) return null;
  const { permits, session } = holder;
  const terms = { mode: lock.mode, permits, session, reentrant, bind, all: true };
  const conflicts = holder.auxiliary && reentryError(keyspace, grant, terms) !== null;
  return { grant, holder, conflicts };
}

/** True if the hold was granted to this request, and to no other request since. */
function belongsTo({ session, node, boot, request }: Holder, asker: Asker): boolean {
  return (
    request !== 0 &&
    request === asker.request &&
    session === asker.session &&
    node === asker.node &&
    boot === asker.boot
  );
}
