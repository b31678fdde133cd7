/**
 * Tombstones of sessions that ended in this group while locks were bound to them.
 *
 * Each group ends a session on its own, and forgets a session that holds nothing. Without a tombstone,
 * LOCK.SESSION RESUME could not tell a group that freed the session's locks from one that never had any.
 */
import type { Millis } from "../../base/ids.ts";
import {
  KEPT_RECORDS_MEMORY_SHARE,
  LOCK_SESSION_OVERHEAD_BYTES,
  LOST_SESSION_KEPT_MS,
  LOST_SESSIONS_MAX,
} from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import type { Operation } from "../operation.ts";
import type { LockLedger } from "./lock-ledger.ts";
import { LockRecord } from "./lock-records.ts";

export class LostSession extends LockRecord {
  readonly session: string;

  constructor(row: number, session: string, deadlineMs: Millis) {
    super(row);
    this.session = session;
    this.deadlineMs = deadlineMs;
  }
}

export class LostSessions {
  readonly #ledger: LockLedger;
  /** In order of row id, so the oldest comes first. */
  readonly #bySession = new Map<string, LostSession>();

  constructor(ledger: LockLedger) {
    this.#ledger = ledger;
  }

  [Symbol.iterator](): Iterator<LostSession> {
    return this.#bySession.values();
  }

  find(session: string): LostSession | null {
    return this.#bySession.get(session) ?? null;
  }

  /**
   * Records that a session has lost its locks. This replaces an earlier record, so that each loss has its own row id.
   * `groupBytesMax` is the memory limit of the group.
   */
  record(session: string, nowMs: Millis, groupBytesMax: number): void {
    const earlier = this.find(session);
    if (earlier !== null) this.forget(earlier);
    const lost = new LostSession(this.#ledger.nextRowId(), session, nowMs + LOST_SESSION_KEPT_MS);
    this.#ledger.markDirty(lost);
    this.#add(lost);
    const countMax = (groupBytesMax * KEPT_RECORDS_MEMORY_SHARE) / bytesOf(lost);
    for (const oldest of this.#bySession.values()) {
      if (oldest === lost || this.#bySession.size <= Math.min(countMax, LOST_SESSIONS_MAX)) return;
      this.forget(oldest);
    }
  }

  forget(lost: LostSession): void {
    this.#bySession.delete(lost.session);
    this.#ledger.addBytes(-bytesOf(lost));
    this.#ledger.heap.remove(lost);
    this.#ledger.removeRow(lost);
  }

  clear(session: string, row: number): Reply {
    const lost = this.find(session);
    if (lost?.row !== row) return 0;
    this.forget(lost);
    return 1;
  }

  /** Adds a tombstone from a checkpoint. Returns false for a duplicate. */
  restore(lost: LostSession): boolean {
    if (this.find(lost.session) !== null) return false;
    this.#add(lost);
    return true;
  }

  #add(lost: LostSession): void {
    this.#bySession.set(lost.session, lost);
    this.#ledger.addBytes(bytesOf(lost));
    this.#ledger.heap.push(lost);
  }
}

function bytesOf({ session }: LostSession): number {
  return LOCK_SESSION_OVERHEAD_BYTES + session.length;
}

export function clearLossOperation(session: string, row: number): Operation {
  return { kind: "lock-session-clear", session, row };
}

/** A group's reply to `lock-session-attach`. */
export interface Attachment {
  /** True if the session still holds or waits for something in the group. */
  readonly isKept: boolean;
  /** The row id of the session's tombstone, or 0 if there is none. */
  readonly lossRow: number;
}

/**
 * Builds the reply to `lock-session-attach`: `isKept` as 0 or 1, paired with `lossRow` if the session has lost locks.
 */
export function attachmentReply({ isKept, lossRow }: Attachment): Reply {
  return lossRow === 0 ? Number(isKept) : [Number(isKept), lossRow];
}

export function attachmentOf(reply: Reply): Attachment {
  const [kept, lossRow = 0] = Array.isArray(reply) ? (reply as readonly Reply[]) : [reply];
  return { isKept: kept === 1, lossRow: Number(lossRow) };
}
