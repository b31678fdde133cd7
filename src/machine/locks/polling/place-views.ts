/** Reads the queue entries of polling clients outside of a log entry, and so avoids lookups that would expire a key. */
import type { Millis, NodeId } from "../../../base/ids.ts";
import type { Keyspace } from "../../keyspace/keyspace.ts";
import type { AttemptView, PlaceViews } from "../lock-views.ts";
import { Place } from "../lock-records.ts";
import { findPlace, isVacant } from "./find-place.ts";

/** The estimated time to hand a free lock to a blocked client, and to one that sleeps between attempts. */
const BLOCKED_HANDOFF_MS: Millis = 2;
const SLEEPING_HANDOFF_MS: Millis = 20;

export class LocalPlaceViews implements PlaceViews {
  readonly #keyspace: Keyspace;

  constructor(keyspace: Keyspace) {
    this.#keyspace = keyspace;
  }

  isHeldBy(db: number, key: string, value: string): boolean {
    return this.#keyspace.database(db).get(key)?.value === value;
  }

  /**
   * True if the polling client is likely to get the lock within `waitMs`. Assumes that the current hold ends now, and
   * that each waiter ahead holds the lock for just as long.
   */
  isTurnNear(db: number, key: string, value: string, waitMs: Millis): boolean {
    const { locks, nowMs } = this.#keyspace;
    const lock = locks.find(db, key);
    if (lock === null || lock.queue === null) return true;
    const place = findPlace(lock, value, isVacant);
    const holdMs = Math.max(0, nowMs - (lock.item?.sinceMs ?? nowMs));
    let aheadMs = 0;
    for (const waiter of lock.queue) {
      if (waiter.isIdle || (place !== null && !lock.queue.ranksBefore(waiter, place))) break;
      const sleeps = waiter instanceof Place && isVacant(waiter);
      aheadMs += holdMs + (sleeps ? SLEEPING_HANDOFF_MS : BLOCKED_HANDOFF_MS);
      if (aheadMs >= waitMs) return false;
    }
    return true;
  }

  multiKeyAttempts(node: NodeId): AttemptView[] {
    const attempts: AttemptView[] = [];
    // A polling client has a session only while an attempt is blocked, and is that session's only waiter.
    this.#keyspace.locks.sessions.rows.visitAfter(0, ({ waiters: place }) => {
      if (place instanceof Place && place.node === node && place.others !== null) {
        const { session, boot, request } = place;
        attempts.push({ session, node, boot, request });
      }
      return true;
    });
    return attempts;
  }
}
