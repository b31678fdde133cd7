/** Finds the longest lease in a replica, as evidence for how long recovered slots must stay closed [R1]. */
import type { Millis } from "../../base/ids.ts";
import { STATE_DATABASES } from "../../base/limits.ts";
import { NO_TOKEN_EPOCH } from "../keyspace/item.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { lockOf } from "../locks/lock-facts.ts";

/** Includes the lock's delay. It visits every key. */
export function longestLease(keyspace: Keyspace): Millis {
  let longestMs = 0;
  for (let db = 0; db < STATE_DATABASES; db += 1) {
    keyspace.databaseIfInUse(db)?.rows.visitAfter(0, (item) => {
      const { content, tokenEpoch, deadlineMs, writtenMs } = item;
      const isLock = content === null ? tokenEpoch !== NO_TOKEN_EPOCH : Boolean(content.holds);
      if (!isLock || deadlineMs === 0) return true;
      const lock = lockOf(item);
      const holders = [lock?.exclusiveHolder, ...(lock?.sharedHolders?.values() ?? [])];
      const delayMs = holders.reduce(
        (longest, holder) => Math.max(longest, holder?.delayMs ?? 0),
        lock?.options.delayMs ?? 0,
      );
      longestMs = Math.max(longestMs, deadlineMs - writtenMs + delayMs);
      return true;
    });
  }
  return longestMs;
}
