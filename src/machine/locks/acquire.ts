/** LOCK.ACQUIRE and LOCK.ACQUIREALL: granted at once, refused, or put in line. */
import {
  LOCK_HOLDER_OVERHEAD_BYTES,
  LOCK_HOLDERS_MAX,
  LOCK_TICKET_OVERHEAD_BYTES,
  LOCK_TOGETHER_MARGIN_MS,
  LOCK_TOGETHER_MAX,
  LOCK_WAITERS_MAX,
} from "../../base/limits.ts";
import type { ErrorReply, Reply } from "../../base/reply.ts";
import { isError } from "../../base/reply.ts";
import {
  deadlock,
  ENDLESS_WITHOUT_BIND,
  leaseTooLong,
  limitDiffers,
  modeDiffers,
  PERMITS_ABOVE_LIMIT,
  queueFull,
  tooManyHolders,
  WRONG_TYPE,
} from "../error-replies.ts";
import { FEATURES } from "../feature-level.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { isTenantDatabase } from "../namespace.ts";
import { QUEUED } from "../results.ts";
import { reentryError } from "./reentry.ts";
import type { Grant } from "./grant.ts";
import {
  downgrade,
  fits,
  grantOf,
  grantReply,
  grantsReply,
  grantLock,
  grantAgain,
  isTooLong,
  limitOf,
  tenantGrantRefusal,
  tenantLeaseRefusal,
} from "./grant.ts";
import type { LockAcquireAllOperation, LockAcquireOperation, LockMode } from "./lock-operation.ts";
import type { Lock, Terms, Waiter } from "./lock-records.ts";
import { locksOf } from "./lock-facts.ts";
import { keepAlive } from "./sessions.ts";
import { endWaitUngranted, isUpgrade } from "./end-wait-ungranted.ts";
import { nextInLine } from "./next-in-line.ts";

type Asked = LockAcquireOperation | LockAcquireAllOperation;

/** LOCK.ACQUIRE. */
export function acquire(keyspace: Keyspace, operation: LockAcquireOperation): Reply {
  const reply = tryAcquire(keyspace, operation);
  if (reply === null || isError(reply)) {
    keyspace.locks.notifier.rejected(operation, operation.key, reply);
  }
  return reply;
}

function tryAcquire(keyspace: Keyspace, operation: LockAcquireOperation): Reply {
  const { db, key, owner, mode } = operation;
  if (operation.bind || (operation.waitMs > 0 && !operation.async)) keepAlive(keyspace, operation);
  const item = keyspace.lookup(db, key);
  if (item !== null && item.content !== null) return WRONG_TYPE;
  const lock = keyspace.locks.find(db, key);
  const own = grantOf(item, lock, owner);
  const held = item === null ? null : (lock?.mode ?? "exclusive");
  // An exclusive holder may also acquire in shared mode: one more hold of the lock, which stays exclusive.
  const reads =
    held === "exclusive" &&
    mode === "shared" &&
    (operation.reentrant || isLate(keyspace, lock, own, operation));
  const isOwn = own !== null && (held === mode || reads);
  const refusal =
    refusalOf(lock, operation, { held, isOwn }) ??
    tenantLeaseRefusal(keyspace, operation) ??
    (own === null ? null : reentryError(keyspace, own, operation));
  if (refusal !== null) return refusal;
  if (own !== null && isOwn) {
    const full = keyspace.limits.checkGrowth(
      heldBytes(operation, own.holder === null) + takenOverBytes(keyspace, own.holder, operation),
    );
    return full ?? answerHeld(keyspace, operation, grantAgain(keyspace, own, operation));
  }
  if (own !== null && mode === "shared") {
    const growth = heldBytes(operation, true) + keyspace.locks.holders.grantBytes(operation);
    const full = keyspace.limits.checkGrowth(growth);
    return full ?? answerHeld(keyspace, operation, downgrade(keyspace, own, operation));
  }
  return grantOrEnqueue(keyspace, operation, [key]);
}

/**
 * True when a request to read may be older than the grant to write. Its owner has read before, and asks over a
 * connection that neither grant came by: it may have given up on a silent node, which carries its first request out
 * now. So it goes on writing, and is answered with that.
 */
function isLate(
  { level, locks }: Keyspace,
  lock: Lock | null,
  own: Grant | null,
  { session }: LockAcquireOperation,
): boolean {
  if (lock === null || own === null || level < FEATURES.sharedSessions) return false;
  const suspendedSharedHold = locks.holders.suspendedSharedHoldOf(lock);
  return (
    suspendedSharedHold !== null &&
    session !== suspendedSharedHold.session &&
    session !== own.holder?.session
  );
}

/** LOCK.ACQUIREALL, for the keys of this group. */
export function acquireAll(keyspace: Keyspace, operation: LockAcquireAllOperation): Reply {
  const reply = tryAcquireAll(keyspace, operation);
  if (reply === null || isError(reply)) {
    for (const key of operation.keys) keyspace.locks.notifier.rejected(operation, key, reply);
  }
  return reply;
}

function tryAcquireAll(keyspace: Keyspace, operation: LockAcquireAllOperation): Reply {
  const { db, keys, owner, mode } = operation;
  if (operation.bind || operation.provisional || operation.waitMs > 0) {
    keepAlive(keyspace, operation);
  }
  const terms = termsOf(operation);
  const held: Grant[] = [];
  for (const key of keys) {
    const item = keyspace.lookup(db, key);
    if (item !== null && item.content !== null) return WRONG_TYPE;
    const lock = keyspace.locks.find(db, key);
    const own = grantOf(item, lock, owner);
    const present = item === null ? null : (lock?.mode ?? "exclusive");
    const isOwn = own !== null && present === mode;
    const refusal =
      refusalOf(lock, operation, { held: present, isOwn }) ??
      tenantLeaseRefusal(keyspace, operation) ??
      (own === null ? null : reentryError(keyspace, own, terms));
    if (refusal !== null) return refusal;
    if (own !== null && isOwn) held.push(own);
  }
  if (held.length < keys.length) return grantOrEnqueue(keyspace, operation, keys);
  let growth = 0;
  for (const { holder, key } of held) {
    growth += operation.provisional
      ? key.length + keyspace.locks.holders.grantBytes(terms)
      : takenOverBytes(keyspace, holder, terms);
  }
  const full = keyspace.limits.checkGrowth(growth);
  if (full !== null) return full;
  return grantsReply(
    keyspace,
    held.map((grant) => grantAgain(keyspace, grant, terms)),
  );
}

/** The most that it adds if a grant is from now on that of the connection that asks. */
function takenOverBytes(
  { locks }: Keyspace,
  holder: Grant["holder"],
  terms: Parameters<typeof grantAgain>[2],
): number {
  const isNoted = holder === null && (terms.bind || terms.reentrant);
  return isNoted || holder?.session !== terms.session ? locks.holders.grantBytes(terms) : 0;
}

/**
 * Why a claim does not go with a lock at all, whoever holds it. What its own holder asks for again was
 * granted by the options of then; one more hold is granted by those of now.
 */
function refusalOf(
  lock: Lock | null,
  asked: Asked,
  { held, isOwn }: { readonly held: LockMode | null; readonly isOwn: boolean },
): ErrorReply | null {
  const { mode, permits, limit, ttlMs, bind } = asked;
  if (ttlMs === 0 && !bind) return ENDLESS_WITHOUT_BIND;
  if (mode === "permits" && permits > limit) return PERMITS_ABOVE_LIMIT;
  if (isOwn && !asked.reentrant) return null;
  if (isTooLong(lock, ttlMs)) return leaseTooLong(ttlMs, lock?.options.maxTtlMs ?? 0);
  if (isOwn) return null;
  const counts = mode === "permits";
  if (held !== null && (held === "permits") !== counts) return modeDiffers(held, mode);
  const waits = lock?.queue?.first()?.mode ?? null;
  if (waits !== null && (waits === "permits") !== counts) return modeDiffers(waits, mode);
  const known = limitOf(lock);
  return counts && known !== 0 && known !== limit ? limitDiffers(known, limit) : null;
}

/** The most that a request adds whose owner holds the lock already. */
function heldBytes({ key, owner, async }: LockAcquireOperation, isNoted: boolean): number {
  const ticket = async ? LOCK_TICKET_OVERHEAD_BYTES + key.length + owner.length : 0;
  return ticket + (isNoted ? LOCK_HOLDER_OVERHEAD_BYTES : 0);
}

/** Answers a request for what its owner has already. */
function answerHeld(keyspace: Keyspace, operation: LockAcquireOperation, grant: Grant): Reply {
  if (!operation.async) return grantReply(keyspace, grant);
  // Nothing is left to be claimed or to be given back.
  const ticket = keyspace.locks.ledger.takeNumber();
  keyspace.locks.tickets.addEnded({ ...ticketPart(operation, grant, ticket), state: "claimed" });
  return ticket;
}

function ticketPart({ db, key, owner }: LockAcquireOperation, grant: Grant, ticket: number) {
  const { tokenEpoch, tokenCounter } =
    grant.holder !== null && grant.holder.tokenCounter !== 0 ? grant.holder : grant.item;
  return { ticket, db, key, owner, tokenEpoch, tokenCounter };
}

/** Grants a claim at once, or lets it wait if it may. */
function grantOrEnqueue(keyspace: Keyspace, asked: Asked, keys: readonly string[]): Reply {
  const { locks } = keyspace;
  const { db, owner, mode, waitMs } = asked;
  const terms = termsOf(asked);
  const isAsync = asked.kind === "lock-acquire" && asked.async;
  const [first = ""] = keys;
  const upgrade = asked.kind === "lock-acquire" && mode === "exclusive" && reads(keyspace, asked);
  const same = locks.waiters.isWaiting(owner) ? earlier(locks.find(db, first), asked, keys) : [];
  const surplus = same.length - LOCK_TOGETHER_MAX;
  const old = same.filter(
    (one, index) => upgrade || index <= surplus || !standTogether(keyspace, one, asked),
  );
  const isFree = keys.every((key) => {
    const item = keyspace.lookup(db, key);
    const lock = locks.find(db, key);
    // The owner already holds this lock in this mode, so it counts as free: its waiters wait for this very owner.
    if (grantOf(item, lock, owner) !== null && (lock?.mode ?? "exclusive") === mode) return true;
    if (!fits(item, lock, asked)) return false;
    if (lock === null) return true;
    // An owner whose own request is next in line, after it was away for its turn, overtakes nobody.
    const isFirst = same.some((one) => nextInLine(lock) === one);
    return !locks.isDelayed(lock) && (upgrade || isFirst || !locks.hasWaiters(lock));
  });
  if (isFree) {
    const refusal = grantRefusal(keyspace, terms, keys);
    if (refusal !== null) return refusal;
    // No wait ends in a script or transaction, which may be rolled back. The waiter is served afterwards.
    if (keyspace.undoRecords === null) {
      for (const one of old) endWaitUngranted(keyspace, one, null, "cancelled");
    }
    return grantNow(keyspace, terms, keys);
  }
  if (waitMs === 0 && !isAsync) {
    const full = keys.some(
      (key) => (locks.find(db, key)?.sharedHolders?.size ?? 0) >= LOCK_HOLDERS_MAX,
    );
    return full && mode !== "exclusive" ? tooManyHolders(LOCK_HOLDERS_MAX) : null;
  }
  if (upgrade) {
    const lock = locks.find(db, first);
    const rival = lock?.queue?.first() ?? null;
    if (rival !== null && rival.owner !== owner && isUpgrade(keyspace, rival)) {
      return deadlock([owner, rival.owner, owner]);
    }
  }
  return wait(keyspace, terms, keys, { old, place: same[0] ?? null, upgrade });
}

/** True when the owner is one of those who read the lock. */
function reads(keyspace: Keyspace, { db, key, owner }: LockAcquireOperation): boolean {
  const lock = keyspace.locks.find(db, key);
  return lock?.mode === "shared" && lock.sharedHolders?.has(owner) === true;
}

/** The requests of the same owner for the same that wait already, all in one place [L4]. */
function earlier(lock: Lock | null, asked: Asked, keys: readonly string[]): readonly Waiter[] {
  const found: Waiter[] = [];
  for (const waiter of lock?.queue?.of(asked.owner) ?? []) {
    if (waiter.mode !== asked.mode) continue;
    if ((waiter.others !== null) !== (asked.kind === "lock-acquire-all")) continue;
    const locks = locksOf(waiter);
    if (locks.length === keys.length && locks.every(({ key }, index) => key === keys[index])) {
      found.push(waiter);
    }
  }
  return found.sort((a, b) => a.row - b.row);
}

/**
 * True when an earlier request waits on beside a new one, in the same place: its connection is open, as far as
 * is known, and either may be the one that its client has given up. They are granted one after the other,
 * which is one grant. Else the new one takes the place, as where each grant would count as one more hold.
 */
function standTogether({ level, nowMs }: Keyspace, old: Waiter, asked: Asked): boolean {
  if (level < FEATURES.sharedSessions || asked.kind !== "lock-acquire") return false;
  if (asked.async || old.async || asked.reentrant || old.reentrant || old.upgrade) return false;
  if (old.permits !== asked.permits || old.priority !== asked.priority) return false;
  // A client that asks for a shorter wait gives up the longer one; on a new connection it asks for the rest of it.
  const endsMs = asked.waitMs > 0 ? nowMs + asked.waitMs : Infinity;
  if (endsMs + LOCK_TOGETHER_MARGIN_MS < old.deadlineMs) return false;
  const session = old.belongsTo;
  if (session === null || session.deadlineMs !== 0 || !session.isAt(old)) return false;
  return old.session !== asked.session || old.node !== asked.node || old.boot !== asked.boot;
}

function grantRefusal(
  keyspace: Keyspace,
  asked: Asked & Terms,
  keys: readonly string[],
): ErrorReply | null {
  const valueLength = asked.mode === "exclusive" ? asked.owner.length : 0;
  const holderBytes = keyspace.locks.holders.grantBytes(asked);
  const isAsync = asked.kind === "lock-acquire" && asked.async;
  let promised = isAsync ? heldBytes(asked, false) : 0;
  for (const key of keys) {
    const item = keyspace.lookup(asked.db, key);
    const more = promised + holderBytes + key.length;
    const refusal =
      item === null
        ? keyspace.limits.checkString(asked.db, key, null, valueLength, more)
        : keyspace.limits.checkGrowth(more + valueLength);
    if (refusal !== null) return refusal;
    promised = more + valueLength + (item === null ? key.length : 0);
  }
  const { db } = asked;
  if (!isTenantDatabase(db)) return null;
  return tenantGrantRefusal(
    keyspace,
    keys.map((key) => ({ db, key })),
    asked,
  );
}

function termsOf(asked: Asked): Asked & Terms {
  return asked.kind === "lock-acquire" ? asked : { ...asked, all: true };
}

function grantNow(keyspace: Keyspace, asked: Asked & Terms, keys: readonly string[]): Reply {
  const { locks } = keyspace;
  const { db } = asked;
  noteLimit(keyspace, asked, keys);
  if (asked.bind || asked.provisional === true) locks.sessions.meet(asked);
  if (asked.kind === "lock-acquire-all") {
    return grantsReply(
      keyspace,
      keys.map((key) => grantLock(keyspace, db, key, asked)),
    );
  }
  const grant = grantLock(keyspace, db, asked.key, asked);
  if (!asked.async || grant.holder === null) return grantReply(keyspace, grant);
  const ticket = locks.ledger.takeNumber();
  const part = ticketPart(asked, grant, ticket);
  const made = locks.tickets.add({ ...part, state: "granted" }, keyspace.nowMs + asked.claimMs);
  grant.holder.ticket = made;
  return ticket;
}

/** The first who counts permits says how many there are. */
function noteLimit(keyspace: Keyspace, asked: Asked & Terms, keys: readonly string[]): void {
  if (asked.mode !== "permits") return;
  for (const key of keys) {
    const lock = keyspace.locks.lockFor(asked.db, key);
    if (lock.limit !== 0) continue;
    keyspace.locks.change(lock);
    lock.limit = lock.options.limit === 0 ? asked.limit : lock.options.limit;
  }
}

function wait(
  keyspace: Keyspace,
  asked: Asked & Terms,
  keys: readonly string[],
  {
    old,
    place,
    upgrade,
  }: {
    /** Wait no more when it does. */
    readonly old: readonly Waiter[];
    /** Where it stands; null for behind all others. */
    readonly place: Waiter | null;
    readonly upgrade: boolean;
  },
): Reply {
  const { locks, nowMs } = keyspace;
  const { db } = asked;
  for (const key of place === null ? keys : []) {
    const lock = locks.find(db, key);
    const option = lock?.options.maxWaiters ?? 0;
    const most = option === 0 ? LOCK_WAITERS_MAX : Math.min(option, LOCK_WAITERS_MAX);
    if ((lock?.queue?.size ?? 0) >= most) return queueFull(most);
  }
  const isMore = place === null && old.length === 0;
  const refusal = isMore ? keyspace.limits.checkTenantWaiters(db) : null;
  if (refusal !== null) return refusal;
  const freed = old.reduce((sum, one) => sum + locks.waiters.waiterBytes(keys, one), 0);
  const full = keyspace.limits.checkGrowth(locks.waiters.queuedBytes(keys, asked) - freed);
  if (full !== null) return full;
  const tooLong = keyspace.limits.checkKeyLengths(keys);
  if (tooLong !== null) return tooLong;
  for (const one of old) endWaitUngranted(keyspace, one, null, "cancelled");
  noteLimit(keyspace, asked, keys);
  const single = asked.kind === "lock-acquire" ? asked : null;
  const isAsync = single?.async === true;
  if (!isAsync || asked.bind) locks.sessions.meet(asked);
  const { owner, session, request, address } = asked;
  const waiter = locks.waiters.enqueue(
    keys.map((key) => locks.lockFor(db, key)),
    {
      mode: asked.mode,
      permits: asked.permits,
      ttlMs: asked.ttlMs,
      reentrant: asked.reentrant,
      bind: asked.bind,
      provisional: asked.provisional === true,
      all: asked.all === true,
      delayMs: asked.delayMs,
      data: asked.data,
      node: asked.node,
      boot: asked.boot,
      priority: asked.priority,
      async: isAsync,
      claimMs: single?.claimMs ?? 0,
    },
    {
      place: place?.place ?? 0,
      arrivedMs: place?.arrivedMs ?? nowMs,
      deadlineMs: nowMs + asked.waitMs,
      upgrade,
      owner,
      session,
      request,
      address,
    },
  );
  return isAsync ? waiter.row : QUEUED;
}
