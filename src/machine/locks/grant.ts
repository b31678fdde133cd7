/** Grants: a claim either fits beside the present holders of a lock or not, and a grant changes what they hold. */
import { assert, present } from "../../base/assert.ts";
import type { Millis } from "../../base/ids.ts";
import { LOCK_HOLDERS_MAX } from "../../base/limits.ts";
import type { ErrorReply, Reply } from "../../base/reply.ts";
import type { Item } from "../keyspace/item.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { FEATURES } from "../feature-level.ts";
import { adoptProvisionalHold, supersedeReacquires } from "../legacy/provisional-holds.ts";
import { isTenantDatabase } from "../namespace.ts";
import { bytesOf } from "../state-bytes.ts";
import { lockOf } from "./lock-facts.ts";
import type { Asker, Acquisition } from "./lock-operation.ts";
import type { Holder, Lock, Terms } from "./lock-records.ts";
import { formatToken } from "./format-token.ts";

/** LOCK.ACQUIRE's answer for the remaining time of a lease without end. */
const NO_EXPIRY = -1;

/** Somebody holds a key. */
export interface Grant {
  readonly key: string;
  readonly item: Item;
  /** The holder as LOCK.ACQUIRE has recorded it; null for a lock taken by SET. */
  readonly holder: Holder | null;
}

/** The grant of an owner, or null when it does not hold the key. */
export function grantOf(item: Item | null, lock: Lock | null, owner: string): Grant | null {
  if (item === null) return null;
  if (lock === null || lock.mode === "exclusive") {
    if (item.value !== owner) return null;
    return { key: item.key, item, holder: lock?.exclusiveHolder ?? null };
  }
  const holder = lock.sharedHolders?.get(owner);
  return holder === undefined ? null : { key: item.key, item, holder };
}

/**
 * The grant of an owner with this token; an empty one stands for any. Who writes may still name the
 * token under which it has read, and may not know any other.
 */
export function findGrant(
  keyspace: Keyspace,
  wanted: {
    readonly db: number;
    readonly key: string;
    readonly owner: string;
    readonly token: string;
  },
): Grant | null {
  const { db, key, owner, token } = wanted;
  const item = keyspace.lookup(db, key);
  const lock = item === null ? null : lockOf(item);
  const grant = grantOf(item, lock, owner);
  if (grant === null || token === "" || tokenOf(grant) === token) return grant;
  const holder = lock === null ? null : keyspace.locks.holders.suspendedSharedHoldOf(lock);
  const sharedGrant = { ...grant, holder };
  return holder !== null && tokenOf(sharedGrant) === token ? sharedGrant : null;
}

/** The holder with a token and a lease of its own, as one of several has; else its item has them. */
function sharedHolderOf({ holder }: Grant): Holder | null {
  return holder !== null && holder.tokenCounter !== 0 ? holder : null;
}

/** The fencing token of a grant. */
export function tokenOf(grant: Grant): string {
  const { tokenEpoch, tokenCounter } = tokenPartsOf(grant);
  return formatToken(tokenEpoch, tokenCounter);
}

/** The two parts of a grant's token. */
export function tokenPartsOf(grant: Grant): Pick<Holder, "tokenEpoch" | "tokenCounter"> {
  const { tokenEpoch, tokenCounter } = sharedHolderOf(grant) ?? grant.item;
  return { tokenEpoch, tokenCounter };
}

/** The group time through which a grant's lease goes; 0 for none. */
export function deadlineOfGrant(grant: Grant): Millis {
  return (sharedHolderOf(grant) ?? grant.item).deadlineMs;
}

/** The remaining time of a grant's lease; -1 for one without end. */
export function remainingOf(keyspace: Keyspace, grant: Grant): number {
  const deadlineMs = deadlineOfGrant(grant);
  return deadlineMs === 0 ? NO_EXPIRY : Math.max(0, deadlineMs - keyspace.nowMs);
}

/** LOCK.ACQUIRE's answer: fencing token, remaining time, holds. */
export function grantReply(keyspace: Keyspace, grant: Grant): Reply {
  return [tokenOf(grant), remainingOf(keyspace, grant), grant.holder?.holds ?? 1];
}

/** LOCK.ACQUIREALL's answer: keys with their fencing tokens, the shortest of the remaining times. */
export function grantsReply(keyspace: Keyspace, grants: readonly Grant[]): Reply {
  return [grants.map((grant) => [grant.key, tokenOf(grant)]), leastRemaining(keyspace, grants)];
}

/** The remaining time of the lease that ends first; -1 where none has an end. */
export function leastRemaining(keyspace: Keyspace, grants: readonly Grant[]): number {
  let least = NO_EXPIRY;
  for (const grant of grants) {
    const remaining = remainingOf(keyspace, grant);
    if (remaining !== NO_EXPIRY && (least === NO_EXPIRY || remaining < least)) least = remaining;
  }
  return least;
}

/** The limit that a lock goes by; 0 while nobody has named one. */
export function limitOf(lock: Lock | null): number {
  if (lock === null) return 0;
  return lock.options.limit === 0 ? lock.limit : lock.options.limit;
}

/** True when a claim fits beside those who hold the key; its own owner is in nobody's way. */
export function fits(
  item: Item | null,
  lock: Lock | null,
  { owner, mode, permits, limit }: Pick<Acquisition, "owner" | "mode" | "permits" | "limit">,
): boolean {
  if (item === null) {
    const max = limitOf(lock);
    return mode !== "permits" || permits <= (max === 0 ? limit : max);
  }
  if (lock === null || lock.mode === "exclusive") {
    return mode === "exclusive" && item.value === owner;
  }
  const own = lock.sharedHolders?.get(owner);
  const others = (lock.sharedHolders?.size ?? 0) - (own === undefined ? 0 : 1);
  if (mode === "exclusive") return others === 0 && lock.mode === "shared";
  if (mode !== lock.mode || others >= LOCK_HOLDERS_MAX) return false;
  return mode === "shared" || lock.used - (own?.permits ?? 0) + permits <= limitOf(lock);
}

/** When a new grant ends by itself; 0 for one that is provisional: its lease begins when it is confirmed. */
function initialDeadline(keyspace: Keyspace, lock: Lock | null, terms: Terms): Millis {
  return terms.provisional === true ? 0 : keyspace.locks.leaseEnd(lock, terms.ttlMs);
}

/** True when a lease is longer than the lock's MAXTTL. */
export function exceedsMaxTtl(lock: Lock | null, ttlMs: Millis): boolean {
  const max = lock?.options.maxTtlMs ?? 0;
  return max !== 0 && (ttlMs === 0 || ttlMs > max);
}

/** Why the tenant of a lock may not have it for so long, or null; 0 ms have no end. */
export function checkTenantLease(
  keyspace: Keyspace,
  { db, ttlMs }: { readonly db: number; readonly ttlMs: Millis },
): ErrorReply | null {
  return keyspace.limits.checkTenantLease(db, ttlMs === 0 ? 0 : keyspace.nowMs + ttlMs);
}

/** Why the tenant of some locks may not have them beside what it has, or null. They are all of one database. */
export function checkTenantGrant(
  keyspace: Keyspace,
  locks: readonly { readonly db: number; readonly key: string }[],
  terms: Terms,
): ErrorReply | null {
  const db = locks[0]?.db ?? 0;
  if (!isTenantDatabase(db)) return null;
  const { mode, owner } = terms;
  const free = locks.filter(({ key }) => keyspace.lookup(db, key) === null);
  const valueLength = mode === "exclusive" ? owner.length : 0;
  let bytes = locks.length * keyspace.locks.holders.holderBytes(mode, terms);
  for (const { key } of free) bytes += bytesOf(key.length, valueLength);
  return keyspace.limits.checkTenant(db, { keys: free.length, bytes });
}

/** Sets the lease of a grant. */
export function setGrantLease(keyspace: Keyspace, grant: Grant, deadlineMs: Millis): void {
  const holder = sharedHolderOf(grant);
  if (holder === null) keyspace.extend(grant.item, deadlineMs);
  else keyspace.locks.holders.setLease(holder, deadlineMs);
}

/**
 * Lets a claim hold the key, which it fits and may have. Who has that right already keeps it as it is;
 * the only one that reads and wants to write gets a new right, and with it a new token [L4] [L5], and
 * has the old one as well: see `LockTable.endItem`.
 */
export function grantLock(keyspace: Keyspace, db: number, key: string, terms: Terms): Grant {
  const { locks } = keyspace;
  const item = keyspace.lookup(db, key);
  const lock = locks.find(db, key);
  const own = grantOf(item, lock, terms.owner);
  if (own === null) {
    return terms.mode === "exclusive"
      ? grantExclusive(keyspace, { db, key, lock }, terms)
      : grantShared(keyspace, { db, key, item }, terms);
  }
  assert(item !== null, "who holds has an item");
  if (lock === null || lock.mode === terms.mode) return grantAgain(keyspace, own, terms);
  const suspendedSharedHold = present(own.holder, "who reads is a holder");
  if (suspendedSharedHold.ticket === null) {
    // Its client may never hear of the new hold, so it keeps the old one until then.
    locks.holders.suspend(suspendedSharedHold);
  } else {
    locks.tickets.end(suspendedSharedHold.ticket, "lost");
    locks.holders.detach(suspendedSharedHold);
  }
  // They have asked to read.
  locks.holders.dropAuxiliaries(suspendedSharedHold);
  locks.change(lock);
  lock.mode = "exclusive";
  keyspace.retake(item, terms.owner, initialDeadline(keyspace, lock, terms));
  return attachExclusiveHolder(keyspace, lock, item, terms);
}

function grantExclusive(
  keyspace: Keyspace,
  { db, key, lock }: { db: number; key: string; lock: Lock | null },
  terms: Terms,
): Grant {
  const item = keyspace.createItem(db, key, terms.owner, initialDeadline(keyspace, lock, terms));
  return attachExclusiveHolder(keyspace, keyspace.locks.lockFor(db, key), item, terms);
}

function attachExclusiveHolder(
  keyspace: Keyspace,
  lock: Lock,
  item: Item,
  terms: Terms,
): Grant & { readonly holder: Holder } {
  const holder = keyspace.locks.holders.attach(lock, terms);
  keyspace.locks.notifier.notifyOfHolder("acquired", holder);
  return { key: item.key, item, holder };
}

/** One more holder of a lock that has several. */
function grantShared(
  keyspace: Keyspace,
  at: { db: number; key: string; item: Item | null },
  terms: Terms,
): Grant {
  const { locks } = keyspace;
  let { item } = at;
  if (item === null) {
    item = keyspace.createItem(at.db, at.key, "", 0);
    const first = locks.lockFor(at.db, at.key);
    locks.change(first);
    first.mode = terms.mode;
  } else {
    keyspace.retake(item, "", 0);
  }
  const lock = locks.lockFor(at.db, at.key);
  locks.touch(lock);
  const holder = locks.holders.attach(lock, terms);
  holder.tokenEpoch = item.tokenEpoch;
  holder.tokenCounter = item.tokenCounter;
  holder.sinceMs = keyspace.nowMs;
  locks.holders.setLease(holder, initialDeadline(keyspace, lock, terms));
  locks.notifier.notifyOfHolder("acquired", holder);
  return { key: at.key, item, holder };
}

/**
 * The same owner asks for what it has, and is told so: it may rely on that, whatever becomes of the
 * ticket, the request or the connection by which it came to it.
 *
 * Where another group may refuse still, nothing of that is so yet. The request is noted, and all of it
 * comes about when it is confirmed.
 */
export function grantAgain(keyspace: Keyspace, held: Grant, terms: Terms): Grant {
  const { locks } = keyspace;
  const { db, key } = held.item;
  if (terms.provisional === true) {
    const lock = locks.lockFor(db, key);
    locks.sessions.ensure(terms);
    locks.holders.attach(lock, terms, true);
    locks.touch(lock);
    return held;
  }
  const lock = locks.find(db, key);
  // Scripts ask in nobody's name.
  if (lock !== null && lock.auxiliaryHolders !== null && terms.session !== "") {
    supersedeReacquires(locks, { lock, owner: lock.mode === "exclusive" ? "" : terms.owner });
  }
  return acknowledgeHold(keyspace, held, terms);
}

/** The owner is told that it has a lock, and by which connection and for how long it goes on. */
export function acknowledgeHold(keyspace: Keyspace, held: Grant, terms: RepeatTerms): Grant {
  const { locks } = keyspace;
  if (held.holder?.provisional === true) {
    adoptProvisionalHold(locks, held.holder, terms);
    setGrantLease(keyspace, held, locks.leaseEnd(held.holder.lock, terms.ttlMs));
    return held;
  }
  if (held.holder !== null) {
    locks.holders.clearRequest(held.holder);
    locks.claimTicket(held.holder);
  }
  const grant = terms.superseded === true ? held : takeOver(keyspace, held, terms);
  if (!terms.reentrant) return grant;
  const lock = locks.lockFor(grant.item.db, grant.key);
  const holder = grant.holder ?? attachAnonymousHolder(keyspace, grant.item);
  locks.holders.change(holder);
  holder.holds += 1;
  holder.delayMs = longerDelay(lock, holder.delayMs, terms.delayMs);
  const counted = { ...grant, holder };
  const deadlineMs = deadlineOfGrant(counted);
  const wanted = keyspace.locks.leaseEnd(lock, terms.ttlMs);
  if (deadlineMs !== 0 && (wanted === 0 || wanted > deadlineMs)) {
    setGrantLease(keyspace, counted, wanted);
  }
  return counted;
}

/** 0 stands for the option of the lock, which counts beside a delay that was named. */
function longerDelay({ options }: Lock, a: Millis, b: Millis): Millis {
  if (a === b) return a;
  return Math.max(a, b, a === 0 || b === 0 ? options.delayMs : 0);
}

/** Fields of a request that matter to an owner that has the lock already. */
type RepeatTerms = Asker &
  Pick<Terms, "bind" | "ttlMs" | "reentrant" | "delayMs"> & {
    /** The owner was answered over another connection since, and goes on by that. */
    readonly superseded?: boolean;
  };

/**
 * The last request decides how a single hold ends. With BIND it ends with the connections that were granted it so,
 * when all of them have ended; without, it does not end with another connection than the one that asked. Several
 * holds end in the same way, see `reentryError`. An owner that goes on over another connection gets the lock's events
 * there; a lock taken by SET belongs to no connection.
 */
function takeOver(
  keyspace: Keyspace,
  grant: Grant,
  terms: Asker & Pick<Terms, "bind" | "ttlMs">,
): Grant {
  const { locks } = keyspace;
  const { session, bind } = terms;
  const boundTo = grant.holder?.bind === true ? grant.holder.session : null;
  // Scripts ask in nobody's name.
  if (session === "" || boundTo === session) return grant;
  if (boundTo === null && !bind) {
    const known = grant.holder?.session ?? "";
    if (grant.holder !== null && known !== "" && known !== session) {
      locks.holders.handOver(grant.holder, terms);
    }
    return grant;
  }
  const holder = grant.holder ?? attachAnonymousHolder(keyspace, grant.item);
  const next = { ...grant, holder };
  if (bind && boundTo !== null && keyspace.level >= FEATURES.sharedSessions) {
    locks.holders.addBinding(holder, terms);
    locks.touch(holder.lock);
    return next;
  }
  locks.holders.dropBindings(holder);
  locks.holders.handOver(holder, terms);
  if (!bind && deadlineOfGrant(next) === 0) {
    const lock = locks.lockFor(grant.item.db, grant.key);
    setGrantLease(keyspace, next, keyspace.locks.leaseEnd(lock, terms.ttlMs));
  }
  return next;
}

/** Makes room to note more of an owner by SET, of which nothing is known. */
export function attachAnonymousHolder(keyspace: Keyspace, item: Item): Holder {
  return keyspace.locks.holders.attach(keyspace.locks.lockFor(item.db, item.key), {
    ...{ session: "", node: 0, boot: 0, request: 0, address: "", data: "" },
    ...{ permits: 1, delayMs: 0, bind: false, provisional: false, all: false },
    owner: item.value,
    ttlMs: 0,
    mode: "exclusive",
    reentrant: false,
  });
}

/** The one that writes becomes one of those that read, with the token it has [L5]. */
export function downgrade(keyspace: Keyspace, grant: Grant, terms: Terms): Grant {
  const { locks } = keyspace;
  const { item } = grant;
  const { tokenEpoch, tokenCounter, sinceMs } = item;
  const old = grant.holder;
  const lock = locks.lockFor(item.db, item.key);
  if (terms.bind) locks.sessions.ensure(terms);
  if (old !== null) {
    locks.claimTicket(old);
    locks.holders.detach(old);
  }
  if (lock.suspendedSharedHold !== null) locks.holders.detach(lock.suspendedSharedHold);
  // They have asked to write.
  locks.holders.dropAuxiliaries({ lock, owner: "" });
  locks.change(lock);
  lock.mode = "shared";
  keyspace.rewrite(item, "", 0);
  const holder = locks.holders.attach(lock, { ...terms, request: 0, provisional: false });
  holder.tokenEpoch = tokenEpoch;
  holder.tokenCounter = tokenCounter;
  holder.sinceMs = sinceMs;
  locks.holders.setLease(holder, keyspace.locks.leaseEnd(lock, terms.ttlMs));
  return { key: item.key, item, holder };
}
