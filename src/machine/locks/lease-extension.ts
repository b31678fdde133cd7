/**
 * The write with which a node extends a lease while its holder's command waits. These functions only read the state.
 *
 * An extension is a quarter shorter than the lease that it replaces, so repeated extensions cannot keep a lock for ever.
 */
import type { Millis } from "../../base/ids.ts";
import type { Item } from "../keyspace/item.ts";
import { versionOfItem } from "../keyspace/key-operations.ts";
import type { Operation } from "../operation.ts";
import { isHolder } from "./holds-key.ts";
import { hasSharedHolders, isLock, lockOf } from "./lock-facts.ts";

/** The longest extension outlasts the wait when an overload begins. One below the shortest would end before a second could follow. */
export const EXTENSION_MS = { least: 100, most: 3_000 };

/** Returns the group time from which the lease needs an extension, or null if it cannot get one for these owners. */
export function extensionDueMs(item: Item, owners: readonly string[]): Millis | null {
  const lengthMs = lengthOf(item);
  if (lengthMs < EXTENSION_MS.least || !isLock(item) || hasSharedHolders(item)) return null;
  // A renewal would claim the ticket for its owner.
  if (lockOf(item)?.exclusiveHolder?.ticket) return null;
  return owners.some((owner) => isHolder(item, owner)) ? item.deadlineMs - lengthMs / 2 : null;
}

/**
 * Returns a write that sets a lease of at most `mostMs`, or null if that would gain nothing. The write has no effect if
 * the key has changed, so it may come from a stale replica, late or twice.
 */
export function leaseExtension(item: Item, nowMs: Millis, mostMs: Millis): Operation | null {
  const { db, key } = item;
  const expireMs = Math.min(lengthOf(item), Math.floor(mostMs));
  // A fraction of a millisecond is no gain, or a script that sets the remaining TTL again would get an extension.
  const gainMs = Math.floor(nowMs) + expireMs - item.deadlineMs;
  if (expireMs < EXTENSION_MS.least || gainMs <= 0) return null;
  return {
    kind: "transaction",
    watched: [{ db, key, version: versionOfItem(item) }],
    operations: [{ kind: "expire", db, key, expireMode: "after", expireMs, condition: "gt" }],
  };
}

function lengthOf({ deadlineMs, writtenMs }: Item): Millis {
  return Math.min(Math.floor(0.75 * (deadlineMs - writtenMs)), EXTENSION_MS.most);
}
