/** Builds the write with which a node extends a lease while its holder's command waits. It only reads the state. */
import type { Millis } from "../../base/ids.ts";
import type { Item } from "../keyspace/item.ts";
import { versionOfItem } from "../keyspace/key-operations.ts";
import type { Operation } from "../operation.ts";
import { holdsKey } from "./holds-key.ts";
import { hasSharedHolders, isLock } from "./lock-facts.ts";

/** Longer than a command waits when an overload begins. */
export const EXTENSION_MS_MAX: Millis = 3_000;

/**
 * Returns null unless one of `owners` holds the key and its lease ends soon.
 *
 * The new lease is at most half as long as the one that it replaces, so repeated extensions add up to less than the
 * holder's own lease. The write has no effect if the key has changed, so it may come from a stale replica, late or twice.
 */
export function leaseExtension(
  item: Item,
  owners: readonly string[],
  nowMs: Millis,
): Operation | null {
  const { db, key, deadlineMs, writtenMs } = item;
  const expireMs = Math.min(Math.floor((deadlineMs - writtenMs) / 2), EXTENSION_MS_MAX);
  if (expireMs <= 0 || deadlineMs - nowMs >= expireMs) return null;
  if (owners.length === 0 || !isLock(item) || hasSharedHolders(item)) return null;
  if (!holdsKey(item, owners)) return null;
  return {
    kind: "transaction",
    watched: [{ db, key, version: versionOfItem(item) }],
    operations: [{ kind: "expire", db, key, expireMode: "after", expireMs, condition: "gt" }],
  };
}
