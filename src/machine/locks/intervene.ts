/** [L11] Applies LOCK.BREAK and LOCK.REVOKE. */
import { LOCK_RECORD_OVERHEAD_BYTES } from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import { WRONG_TYPE } from "../error-replies.ts";
import { FEATURES } from "../feature-level.ts";
import { holderSteps } from "../keyspace/command-steps.ts";
import { Hash } from "../keyspace/hash.ts";
import type { Item } from "../keyspace/item.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { SortedSet } from "../keyspace/sorted-set.ts";
import { formatToken } from "./format-token.ts";
import type { CollectionHold } from "./libraries/collection-hold.ts";
import { holdsInOrder } from "./libraries/collection-hold.ts";
import { layoutOf } from "./libraries/collection-layouts.ts";
import { wakeRedissonWaiters } from "./libraries/library-keys.ts";
import { inOrder } from "./lock-facts.ts";
import type { HolderView } from "./lock-holders.ts";
import { holderCount, holdersOf, isDataCollection } from "./lock-holders.ts";
import type { LockBreakOperation } from "./lock-operation.ts";
import type { Holder, Lock, RevokeNotice } from "./lock-records.ts";
import { revokeNotice } from "./lock-records.ts";

/** The holders that an operation affects. An exclusive lock on a string key has neither holds nor shared holders. */
interface Targets {
  readonly lock: Lock;
  readonly item: Item;
  readonly holds: readonly CollectionHold[];
  readonly shared: readonly Holder[];
  /** True if the operation affects only the holder that its token names. */
  readonly isOne: boolean;
}

/** Returns the number of affected holders. */
export function breakLock(keyspace: Keyspace, operation: LockBreakOperation): Reply {
  const { db, key, reason, token } = operation;
  const address = keyspace.client || operation.address;
  const item = keyspace.lookup(db, key);
  keyspace.collections.settleKey(db, key);
  if (isDataCollection(item)) return WRONG_TYPE;
  keyspace.work.meter(holderSteps(holderCount(item), item?.content ?? null));
  if (item === null || holderCount(item) === 0) return 0;
  if (token !== undefined && !holdersOf(item).some((one) => tokenOf(one) === token)) return 0;
  const isBreak = operation.kind === "lock-break";
  const tokens = isBreak ? "" : revokedTokens(keyspace, item, token);
  const texts = key.length + reason.length + address.length + tokens.length;
  const error = keyspace.limits.checkGrowth(LOCK_RECORD_OVERHEAD_BYTES + texts);
  if (error !== null && !isBreak) return error;
  const targets = targetsOf(keyspace, item, token);
  const { lock, holds, shared } = targets;
  keyspace.locks.change(lock);
  const notice = { reason, address, atMs: keyspace.nowMs };
  keyspace.events.senderAddress = address;
  if (isBreak) {
    // A break succeeds even when memory is full. Only the record of the break is then omitted.
    if (error === null) lock.lastBreak = notice;
    breakHolds(keyspace, targets, reason);
  } else {
    lock.revoke = revokeNotice(notice, tokens);
    revokeHolds(keyspace, targets, reason);
  }
  return Math.max(1, holds.length + shared.length);
}

function tokenOf(hold: Pick<HolderView, "tokenEpoch" | "tokenCounter">): string {
  return formatToken(hold.tokenEpoch, hold.tokenCounter);
}

/** Below `breakOneHold`, a token selects one holder only among hash fields with TTLs, and otherwise all holders. */
function targetsOf(keyspace: Keyspace, item: Item, token: string | undefined): Targets {
  const { content } = item;
  const lock = keyspace.locks.lockFor(item.db, item.key);
  const isOne =
    token !== undefined && (keyspace.level >= FEATURES.breakOneHold || Boolean(content?.leases));
  const isTarget = (one: CollectionHold | Holder): boolean => !isOne || tokenOf(one) === token;
  const holds = content?.holds ? holdsInOrder(content.holds).filter(isTarget) : [];
  const shared = lock.sharedHolders === null ? [] : inOrder(lock.sharedHolders).filter(isTarget);
  return { lock, item, holds, shared, isOne };
}

/** Returns the tokens for the notice, or "" for all. It replaces the last notice, so it also covers that one's holders. */
function revokedTokens(keyspace: Keyspace, item: Item, token: string | undefined): string {
  if (token === undefined || keyspace.level < FEATURES.breakOneHold) return "";
  const last: RevokeNotice | null = keyspace.locks.find(item.db, item.key)?.revoke ?? null;
  const named = new Set([token, ...(last?.tokens?.split(" ") ?? [])]);
  const allUntilMs = last !== null && last.tokens === undefined ? last.atMs : -Infinity;
  const holders = holdersOf(item);
  const revoked = holders.filter((one) => named.has(tokenOf(one)) || one.sinceMs <= allUntilMs);
  return revoked.length === holders.length ? "" : revoked.map(tokenOf).join(" ");
}

function revokeHolds(keyspace: Keyspace, targets: Targets, reason: string): void {
  const { lock, item, holds, shared } = targets;
  const { notifier } = keyspace.locks;
  for (const hold of holds) notifier.notifyOfCollectionHold("revoked", item, hold, reason);
  for (const holder of shared) notifier.notifyOfHolder("revoked", holder, reason);
  if (shared.length === 0) notifier.notifyOfItem("revoked", item, lock.exclusiveHolder, reason);
}

function breakHolds(keyspace: Keyspace, targets: Targets, reason: string): void {
  const { item, holds, shared, isOne } = targets;
  const [hold] = holds;
  const [holder] = shared;
  if (item.content?.leases) {
    breakFields(keyspace, targets, reason);
  } else if (isOne && holder !== undefined) {
    keyspace.locks.holders.dropAuxiliaries(holder);
    keyspace.locks.endHolder(holder, "broken", reason);
  } else if (!isOne || hold === undefined || !breakMember(keyspace, item, hold, reason)) {
    // This also ends the shared hold of an upgraded owner, whose client regards the whole lock as lost.
    keyspace.collections.endAll(item, "broken", reason);
    keyspace.remove(item, "broken", reason);
    if (hold !== undefined) wakeRedissonWaiters(keyspace, item, hold);
  }
}

/** Deletes only the holders' fields, because the rest of the hash may be an application's data. */
function breakFields(keyspace: Keyspace, { lock, item, holds }: Targets, reason: string): void {
  const hash = item.content as Hash;
  for (const { owner } of holds) keyspace.changeContent(item, hash.put(owner, null, "broken"));
  keyspace.collections.settleKey(item.db, item.key, reason);
  keyspace.notifyKeyEvent("h", "hdel", item);
  if (hash.size === 0) keyspace.remove(item, "broken", reason);
  if (keyspace.level < FEATURES.breakOneHold || hash.holds === null) lock.revoke = null;
}

/**
 * Deletes one owner's fields or members from a library's lock. Returns false, and changes nothing, if the value names
 * no other owner. The value decides, because an owner that did not fit into memory has no hold record.
 */
function breakMember(
  keyspace: Keyspace,
  item: Item,
  hold: CollectionHold,
  reason: string,
): boolean {
  const content = item.content as Hash | SortedSet;
  const layout = layoutOf(content);
  if (layout === null) return false;
  const elements = [...layout.elements()];
  const isShared = elements.some((element) => {
    const owner = layout.ownerOf(element);
    return owner !== null && owner !== hold.owner && layout.claimOf(owner) !== null;
  });
  if (!isShared) return false;
  keyspace.collections.endOne(item, hold, "broken", reason);
  for (const element of elements.filter((one) => layout.ownerOf(one) === hold.owner).sort())
    keyspace.changeContent(item, content.put(element, null));
  keyspace.collections.settleKey(item.db, item.key);
  keyspace.notifyKeyEvent(content.eventKind, content instanceof Hash ? "hdel" : "zrem", item);
  return true;
}
