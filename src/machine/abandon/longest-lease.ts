/** Finds the longest lease in a replica, as evidence for how long restored slots must stay closed [R1]. */
import type { Millis } from "../../base/ids.ts";
import { STATE_DATABASES } from "../../base/limits.ts";
import { NO_TOKEN_EPOCH } from "../keyspace/item.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { lockOf } from "../locks/lock-facts.ts";
import { isRedlockDatabase } from "../namespace.ts";

/**
 * Returns the longest lease of any lock, including its DELAY. A BIND lock without a TTL counts as `boundMs`. It visits
 * every key.
 */
export function longestLease(keyspace: Keyspace, boundMs: Millis): Millis {
  let longestMs = 0;
  for (let db = 0; db < STATE_DATABASES; db += 1) {
    keyspace.databaseIfInUse(db)?.rows.visitAfter(0, (item) => {
      const { content, tokenEpoch, deadlineMs, writtenMs } = item;
      for (const { lengthMs } of content?.leases?.all.values() ?? []) {
        longestMs = Math.max(longestMs, lengthMs);
      }
      const isLock = content === null ? tokenEpoch !== NO_TOKEN_EPOCH : Boolean(content.holds);
      if (!isLock) return true;
      const lock = lockOf(item);
      const holders = [lock?.exclusiveHolder, ...(lock?.sharedHolders?.values() ?? [])];
      const isBound = holders.some((holder) => holder?.bind === true);
      if (deadlineMs === 0 && !isBound) return true;
      const delayMs = holders.reduce(
        (longest, holder) => Math.max(longest, holder?.delayMs ?? 0),
        lock?.options.delayMs || (isRedlockDatabase(db) ? keyspace.locks.mainDelayOf(item.key) : 0),
      );
      const leaseMs = deadlineMs === 0 ? boundMs : deadlineMs - writtenMs;
      longestMs = Math.max(longestMs, leaseMs + delayMs);
      return true;
    });
  }
  return longestMs;
}
