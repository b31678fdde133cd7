/** Applies LOCK.RELEASE, LOCK.RENEW and LOCK.SETOPTIONS, and withdraws requests. */
import type { ErrorReply, Reply } from "../../base/reply.ts";
import { OK } from "../../base/reply.ts";
import { LOCK_RECORD_OVERHEAD_BYTES } from "../../base/limits.ts";
import {
  DATA_WITHOUT_HOLDER,
  ENDLESS_RENEWAL,
  HOLD_ENDING,
  leaseTooLong,
} from "../error-replies.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { isStrayString } from "../keyspace/port-exclusion.ts";
import { confirmIfProvisional } from "../old-data/confirm.ts";
import type { Operation, OperationOf } from "../operation.ts";
import { cancelWait } from "./end-wait-ungranted.ts";
import { grantOfRequest } from "./find-request.ts";
import type { Grant } from "./grant.ts";
import {
  deadlineOfGrant,
  findGrant,
  exceedsMaxTtl,
  markReliedOn,
  remainingOf,
  setGrantLease,
  checkTenantLease,
  tokenOf,
} from "./grant.ts";
import type {
  LockReleaseOperation,
  LockRenewOperation,
  LockSetOptionsOperation,
  LockWithdrawOperation,
} from "./lock-operation.ts";
import type { Holder } from "./lock-records.ts";
import { areDefaults, lockOf } from "./lock-facts.ts";
import { NO_OPTIONS, Place } from "./lock-records.ts";
import { isNxRequest } from "./polling/nx-request.ts";
import { endAttempt } from "./polling/places.ts";
import { isHoldEnding } from "./sessions.ts";

/** Releases a grant, whatever its hold count. */
export function releaseGrant(keyspace: Keyspace, { item, holder }: Grant): void {
  // Releasing an exclusive hold frees the lock. The owner does not fall back to a suspended shared hold.
  if (holder === null || holder === holder.lock.exclusiveHolder) keyspace.remove(item);
  else {
    if (holder !== holder.lock.suspendedSharedHold) keyspace.locks.holders.dropAuxiliaries(holder);
    keyspace.locks.endHolder(holder, "released");
  }
}

/** LOCK.RELEASE: returns 1 if the owner held the lock, and 0 otherwise. */
export function release(keyspace: Keyspace, operation: LockReleaseOperation): Reply {
  const grant = findGrant(keyspace, operation);
  if (grant === null) return 0;
  const { item, holder } = grant;
  keyspace.undo.journal?.records.push({ kind: "released", item });
  if (holder !== null && holder.holds > 1 && !operation.all) {
    keyspace.locks.holders.change(holder);
    holder.holds -= 1;
  } else {
    releaseGrant(keyspace, grant);
  }
  return 1;
}

function replaceData(
  { limits, locks }: Keyspace,
  { item, holder }: Grant,
  data: string,
): ErrorReply | null {
  if (holder === null || holder.session === "") return DATA_WITHOUT_HOLDER;
  const bytes = data.length - holder.data.length;
  const error = limits.checkGrowth(bytes) ?? limits.checkTenant(item.db, { keys: 0, bytes });
  if (error !== null) return error;
  locks.holders.setClientInfo(holder, { session: holder.session, address: holder.address, data });
  locks.touch(holder.lock);
  return null;
}

/** LOCK.RENEW: returns the token and the remaining time, or nil if the owner does not hold the lock. */
export function renew(keyspace: Keyspace, operation: LockRenewOperation): Reply {
  const { ttlMs, data } = operation;
  const grant = findGrant(keyspace, operation);
  if (grant === null || isStrayString(keyspace, grant.item)) return null;
  const { item, holder } = grant;
  const lock = lockOf(item);
  if (ttlMs === 0 && holder?.bind !== true) return ENDLESS_RENEWAL;
  if (exceedsMaxTtl(lock, ttlMs)) return leaseTooLong(ttlMs, lock?.options.maxTtlMs ?? 0);
  const error = checkTenantLease(keyspace, operation);
  if (error !== null) return error;
  if (isHoldEnding(holder)) return HOLD_ENDING;
  const dataError = data === undefined ? null : replaceData(keyspace, grant, data);
  if (dataError !== null) return dataError;
  const wanted = keyspace.locks.leaseEnd(lock, ttlMs);
  const before = deadlineOfGrant(grant);
  // With several reentrant holds, a renewal must not shorten the lease that the others rely on.
  const isShorter = wanted !== 0 && (before === 0 || wanted < before);
  const deadlineMs = isShorter && (holder?.holds ?? 1) > 1 ? before : wanted;
  keyspace.events.sampler?.leaseChanging(item, before, deadlineMs);
  setGrantLease(keyspace, grant, deadlineMs);
  const suspendedSharedHold =
    lock === null ? null : keyspace.locks.holders.suspendedSharedHoldOf(lock);
  if (
    suspendedSharedHold !== null &&
    operation.token === "" &&
    (deadlineMs !== 0 || suspendedSharedHold.bound)
  ) {
    // The client may not know about its upgrade, and may mean to renew the shared hold.
    keyspace.locks.holders.setLease(suspendedSharedHold, deadlineMs);
  }
  if (holder === null) keyspace.locks.notifier.notifyOfItem("renewed", item, null);
  else {
    markReliedOn(keyspace, grant);
    keyspace.locks.claimTicket(holder);
    confirmIfProvisional(keyspace, grant, ttlMs);
    // A renewal without a token may be meant for the shared hold, so it does not prove that the client knows of
    // the upgrade.
    if (suspendedSharedHold === null || operation.token !== "")
      keyspace.locks.holders.clearRequest(holder);
    keyspace.locks.notifier.notifyOfHolder("renewed", holder);
  }
  return [tokenOf(grant), remainingOf(keyspace, grant)];
}

export function setOptions(keyspace: Keyspace, operation: LockSetOptionsOperation): Reply {
  const { locks, limits, quotas } = keyspace;
  const { db, key } = operation;
  const item = keyspace.lookup(db, key);
  const known = locks.find(db, key);
  const old = known?.options ?? NO_OPTIONS;
  const options = {
    limit: operation.limit ?? old.limit,
    policy: operation.policy ?? old.policy,
    maxTtlMs: operation.maxTtlMs ?? old.maxTtlMs,
    delayMs: operation.delayMs ?? old.delayMs,
    maxWaiters: operation.maxWaiters ?? old.maxWaiters,
  };
  const bytes = LOCK_RECORD_OVERHEAD_BYTES + key.length;
  const isNew = known === null || known.row === 0;
  let error = isNew ? (limits.checkKeyLengths([key]) ?? limits.checkGrowth(bytes)) : null;
  if (!quotas.countsOptions(db)) {
    const keys = isNew && item === null ? 1 + locks.absent.of(db).size : 0;
    error ??= limits.checkTenant(db, { keys, bytes: 0 });
  } else if (old === NO_OPTIONS && !areDefaults(options)) {
    error ??= limits.checkTenant(db, { keys: item === null ? 1 : 0, bytes });
  }
  if (error !== null) return error;
  const lock = locks.lockFor(db, key);
  locks.setOptions(lock, options);
  if (lock.limit !== 0 && lock.options.limit !== 0) lock.limit = lock.options.limit;
  return OK;
}

/**
 * Cancels a request whose client has given up or disconnected: removes it from the queue, or releases its grant. A
 * queued `SET NX` keeps its grant, which is then the reply [L16].
 */
export function withdraw(
  keyspace: Keyspace,
  operation: OperationOf<"lock-withdraw" | "lock-give-up">,
): Reply {
  const { session, node, boot, request } = operation;
  const waiter = keyspace.locks.sessions.waiterOf(operation);
  if (waiter instanceof Place) {
    endAttempt(keyspace, waiter);
    return 1;
  }
  if (waiter !== null) {
    keyspace.locks.leave(waiter);
    keyspace.locks.notifier.denied("cancelled", waiter, null);
    return 1;
  }
  if (isNxRequest(operation)) return grantOfRequest(keyspace, operation) ?? 0;
  let found = 0;
  for (const holder of keyspace.locks.holders.ofRequest(session, node, boot, request)) {
    const { item } = holder.lock;
    // The lookup ends a hold whose lease has expired, so there is nothing to release.
    if (item === null || keyspace.lookup(item.db, item.key) !== item) continue;
    const isSecondary =
      holder.auxiliary || keyspace.locks.holders.suspendedSharedHoldOf(holder.lock) === holder;
    if (!isSecondary && currentHolder(keyspace, holder) !== holder) continue;
    keyspace.locks.endHolder(holder, "released");
    found = 1;
  }
  return found;
}

export function giveUpOperation(withdrawal: LockWithdrawOperation): Operation {
  return { ...withdrawal, kind: "lock-give-up" };
}

/**
 * Cancels a request for CLIENT UNBLOCK, together with the owner's duplicates of it. The client may have sent
 * those through a node that has stopped responding, and would never receive their grant.
 */
export function giveUp(keyspace: Keyspace, operation: OperationOf<"lock-give-up">): Reply {
  const waiter = keyspace.locks.sessions.waiterOf(operation);
  const together = (waiter?.lock.queue?.of(waiter.owner) ?? [])
    .filter((one) => one !== waiter && one.place === waiter?.place)
    .sort((a, b) => a.row - b.row);
  const found = withdraw(keyspace, operation);
  for (const one of together) cancelWait(keyspace, one);
  return found;
}

function currentHolder(keyspace: Keyspace, { lock, owner }: Holder): Holder | null {
  const item = keyspace.lookup(lock.db, lock.key);
  if (item === null) return null;
  return lock.mode === "exclusive"
    ? lock.exclusiveHolder
    : (lock.sharedHolders?.get(owner) ?? null);
}
