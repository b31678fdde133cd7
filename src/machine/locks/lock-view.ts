/** Builds the replies of LOCK.INFO, LOCK.QUEUE, LOCK.GETOPTIONS, LOCK.TOKEN and LOCK.CHECK. */
import type { MapReply, Reply } from "../../base/reply.ts";
import { WRONG_TYPE } from "../error-replies.ts";
import type { Item } from "../keyspace/item.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { addressOf, clientFields } from "./client-fields.ts";
import { limitOf, remainingOf } from "./grant.ts";
import type {
  LockCheckOperation,
  LockKeyOperation,
  LockQueueOperation,
  LockStateOperation,
} from "./lock-operation.ts";
import type { Holder, Lock, LockNotice, LockOptions, Waiter } from "./lock-records.ts";
import { NO_OPTIONS } from "./lock-records.ts";
import { clientOfHold, inOrder, lockOf, needsRow } from "./lock-facts.ts";
import { formatToken } from "./format-token.ts";

/** LOCK.TOKEN: returns the newest fencing token among the holders, or nil if the lock is free. */
export function lockToken(keyspace: Keyspace, operation: LockKeyOperation): Reply {
  const item = keyspace.lookupForRead(operation.db, operation.key);
  if (item === null) return null;
  if (item.content !== null) return WRONG_TYPE;
  const { sharedHolders } = lockOf(item) ?? { sharedHolders: null };
  if (sharedHolders === null) return formatToken(item.tokenEpoch, item.tokenCounter);
  let newest = { tokenEpoch: 0, tokenCounter: 0 };
  for (const holder of sharedHolders.values()) {
    if (holder.tokenCounter > newest.tokenCounter) newest = holder;
  }
  return formatToken(newest.tokenEpoch, newest.tokenCounter);
}

/** LOCK.CHECK: returns 1 if the token belongs to a current holder, and 0 otherwise. */
export function checkToken(keyspace: Keyspace, operation: LockCheckOperation): Reply {
  const item = keyspace.lookupForRead(operation.db, operation.key);
  if (item === null) return 0;
  const lock = lockOf(item);
  const { sharedHolders } = lock ?? { sharedHolders: null };
  for (const { tokenEpoch, tokenCounter } of sharedHolders === null
    ? [item]
    : sharedHolders.values()) {
    if (formatToken(tokenEpoch, tokenCounter) === operation.token) return 1;
  }
  const suspendedSharedHold =
    lock === null ? null : keyspace.locks.holders.suspendedSharedHoldOf(lock);
  if (suspendedSharedHold === null) return 0;
  return formatToken(suspendedSharedHold.tokenEpoch, suspendedSharedHold.tokenCounter) ===
    operation.token
    ? 1
    : 0;
}

/** LOCK.INFO: returns a map, or nil if the lock has no holders, waiters or other state. */
export function lockInfo(keyspace: Keyspace, operation: LockKeyOperation): Reply {
  const item = keyspace.lookupForRead(operation.db, operation.key);
  if (item !== null && item.content !== null) return WRONG_TYPE;
  const lock = keyspace.locks.find(operation.db, operation.key);
  // During a script, an unused lock record may not have been dropped yet.
  if (item === null && (lock === null || !needsRow(lock))) return null;
  return map(infoOf(keyspace, item, lock));
}

/** The read behind LOCK.WATCH: returns the group's lock version and the reply of LOCK.INFO. */
export function lockState(keyspace: Keyspace, { db, key }: LockStateOperation): Reply {
  return [keyspace.lockVersion, lockInfo(keyspace, { kind: "lock-info", db, key })];
}

/** Returns the fields of LOCK.INFO. Later releases may add fields. */
export function infoOf(keyspace: Keyspace, item: Item | null, lock: Lock | null): [Reply, Reply][] {
  const { nowMs } = keyspace;
  const delayMs = lock !== null && keyspace.locks.isDelayed(lock) ? lock.delayUntilMs - nowMs : 0;
  return [
    ["mode", modeOf(item, lock)],
    ["limit", limitOf(lock)],
    ["holders", item === null ? [] : holdersOf(keyspace, item, lock)],
    ["waiters", lock?.queue?.size ?? 0],
    ["delay-ms", delayMs],
    ["revoke", notice(lock?.revoke ?? null, keyspace)],
    ["last-break", notice(lock?.lastBreak ?? null, keyspace)],
    ["options", options(lock?.options ?? NO_OPTIONS)],
  ];
}

/** Returns the mode of the holders or, if the lock is free, that of the first waiter. */
function modeOf(item: Item | null, lock: Lock | null): string {
  if (item !== null) return lock?.mode ?? "exclusive";
  return lock?.queue?.first()?.mode ?? "free";
}

function holdersOf(keyspace: Keyspace, item: Item, lock: Lock | null): Reply[] {
  const { key } = item;
  if (lock === null || lock.sharedHolders === null) {
    const { tokenEpoch, tokenCounter, sinceMs, value } = item;
    const token = formatToken(tokenEpoch, tokenCounter);
    const holder = lock?.exclusiveHolder ?? null;
    const remaining = remainingOf(keyspace, { key, item, holder });
    const client = clientOfHold(item, holder);
    return [holderMap(keyspace, { owner: value, token, remaining, sinceMs, holder, client })];
  }
  return inOrder(lock.sharedHolders).map((holder) => {
    const { owner, tokenEpoch, tokenCounter, sinceMs } = holder;
    const token = formatToken(tokenEpoch, tokenCounter);
    const remaining = remainingOf(keyspace, { key, item, holder });
    return holderMap(keyspace, {
      owner,
      token,
      remaining,
      sinceMs,
      holder,
      client: holder.address,
    });
  });
}

function holderMap(
  keyspace: Keyspace,
  view: {
    readonly owner: string;
    readonly token: string;
    readonly remaining: number;
    readonly sinceMs: number;
    readonly holder: Holder | null;
    readonly client: string;
  },
): MapReply {
  const { owner, token, remaining, sinceMs, holder, client } = view;
  return map([
    ["owner", owner],
    ["token", token],
    ["holds", holder?.holds ?? 1],
    ["permits", holder?.permits ?? 1],
    ["remaining-ms", remaining],
    ["since-ms", Math.max(0, keyspace.nowMs - sinceMs)],
    ["session", holder?.session ?? ""],
    ["address", addressOf(client)],
    ["data", holder?.data ?? ""],
    ...clientFields(keyspace, client),
  ]);
}

function notice(of: LockNotice | null, keyspace: Keyspace): Reply {
  if (of === null) return null;
  return map([
    ["reason", of.reason],
    ["by", addressOf(of.address)],
    ["ago-ms", Math.max(0, keyspace.nowMs - of.atMs)],
    ...clientFields(keyspace, of.address, "by-"),
  ]);
}

/** LOCK.GETOPTIONS: returns the options, with 0 for those that are not set. */
export function getOptions(keyspace: Keyspace, operation: LockKeyOperation): Reply {
  return options(keyspace.locks.find(operation.db, operation.key)?.options ?? NO_OPTIONS);
}

function options({ limit, policy, maxTtlMs, delayMs, maxWaiters }: LockOptions): MapReply {
  return map([
    ["limit", limit],
    ["policy", policy],
    ["maxttl", maxTtlMs],
    ["delay", delayMs],
    ["maxwaiters", maxWaiters],
  ]);
}

/** LOCK.QUEUE: returns the first `count` queue positions. An owner's duplicate requests share one position. */
export function lockQueue(keyspace: Keyspace, operation: LockQueueOperation): Reply {
  const view: Reply[] = [];
  const queue = keyspace.locks.find(operation.db, operation.key)?.queue ?? null;
  if (queue === null) return view;
  let position = 0;
  let place = 0;
  for (const waiter of queue) {
    if (waiter.place !== place) position += 1;
    if (position > operation.count) break;
    place = waiter.place;
    view.push(waiterMap(keyspace, waiter, position));
  }
  return view;
}

function waiterMap(keyspace: Keyspace, waiter: Waiter, position: number): MapReply {
  const { nowMs } = keyspace;
  return map([
    ["owner", waiter.owner],
    ["mode", waiter.mode],
    ["permits", waiter.permits],
    ["priority", waiter.priority],
    ["position", position],
    ["waited-ms", Math.max(0, nowMs - waiter.arrivedMs)],
    ["remaining-ms", Math.max(0, waiter.deadlineMs - nowMs)],
    ["session", waiter.session],
    ["address", addressOf(waiter.address)],
    ["data", waiter.data],
    ["ticket", waiter.async ? keyspace.shownTicket(waiter.ticket) : null],
    ...clientFields(keyspace, waiter.address),
  ]);
}

export function map(entries: MapReply["entries"]): MapReply {
  return { kind: "map", entries };
}
