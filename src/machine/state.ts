/**
 * The checkpoint format of a group's state: one metadata record, and one row per key, holder, waiter or other
 * record.
 *
 * Row IDs increase and are never reused, so rows that are written together are adjacent on disk.
 * `wire/state-codec.ts` encodes the rows.
 */
import type { Millis } from "../base/ids.ts";
import { DOCUMENT_ROW } from "./documents.ts";
import type { ProposalName } from "./entry.ts";
import { HISTORY_ROW } from "./history/chunks.ts";
import { COLLECTION_LOCK_ROW, CONTENT_ROW, STRING_ROW } from "./keyspace/item.ts";
import type { DeadlockRecord } from "./locks/lock-records.ts";
import {
  ELEMENT_ANSWER_ROW,
  ELEMENT_WAITER_ROW,
  HOLDER_ROW,
  LOCK_ROW,
  LOST_SESSION_ROW,
  MOVED_WAITER_ROW,
  POLLING_WAITER_ROW,
  SEQUENCE_ROW,
  SESSION_ROW,
  TICKET_ROW,
  WAITER_ROW,
} from "./locks/lock-rows.ts";
import { REPLY_WINDOW_ROW } from "./reply-window.ts";
import { SCRIPT_ROW, TENANT_SCRIPT_ROW } from "./script-cache.ts";

export type { StoredReply } from "./reply-content.ts";

/** The kinds of rows. The place here, from 1, is the byte in front of a row: append only. */
export const ROW_FORMATS = {
  string: STRING_ROW,
  script: SCRIPT_ROW,
  "reply-window": REPLY_WINDOW_ROW,
  lock: LOCK_ROW,
  holder: HOLDER_ROW,
  waiter: WAITER_ROW,
  session: SESSION_ROW,
  ticket: TICKET_ROW,
  content: CONTENT_ROW,
  "element-waiter": ELEMENT_WAITER_ROW,
  "element-answer": ELEMENT_ANSWER_ROW,
  "moved-waiter": MOVED_WAITER_ROW,
  document: DOCUMENT_ROW,
  "lost-session": LOST_SESSION_ROW,
  "tenant-script": TENANT_SCRIPT_ROW,
  "collection-lock": COLLECTION_LOCK_ROW,
  history: HISTORY_ROW,
  sequence: SEQUENCE_ROW,
  "polling-waiter": POLLING_WAITER_ROW,
} as const;

export type StateRow = ReturnType<(typeof ROW_FORMATS)[keyof typeof ROW_FORMATS]>;

/** The group-wide part of the state. */
export interface MachineMeta {
  /** The highest feature level of all entries, see `feature-level.ts`. */
  readonly level: number;
  /** The last applied stamp. A new leader's group time goes on from here. */
  readonly nowMs: Millis;
  readonly nextRow: number;
  /** The fencing token: 16 bits of group changes and 48 of the group's grant counter. */
  readonly tokenEpoch: number;
  /** The last grant counter handed out. */
  readonly tokenCounter: number;
  /** The newest proposal that was executed, null before the first that had a name. */
  readonly lastProposal: ProposalName | null;
  /** Per db (16): rows of that db with a lower id were flushed and may still lie on disk. */
  readonly flushedBelow: readonly number[];
  /** Script rows with a lower id were flushed and may still lie on disk. */
  readonly scriptsFlushedBelow: number;
  /** The bound for all keys and values that the last entry named; 0 below the level that keeps it. */
  readonly stateBytesMax: number;
  /** What tenants owe for their work, by ascending database; left out if there is nothing. */
  readonly tenantDebts?: readonly TenantDebt[];
  /** The last deadlocks that were broken, oldest first. */
  readonly deadlocks: readonly DeadlockRecord[];
  /** The last look for deadlocks that came to the group; 0 before the first. */
  readonly deadlockLook: number;
  /** How many rows are stored with this checkpoint, those below a watermark included. */
  readonly storedRows: number;
  /** The sum of their marks, 32 bits, see `row-ledger.ts`: a start checks that these are the rows. */
  readonly storedDigest: number;
}

/** Changes since the last {@link Checkpoint}; handed over, never shared. */
export interface Checkpoint {
  readonly meta: MachineMeta;
  readonly changed: readonly StateRow[];
  /** Row ids that were checkpointed before and are gone now. */
  readonly removed: readonly number[];
}

/** The steps that a tenant owed at a point of group time. */
export interface TenantDebt {
  readonly db: number;
  readonly steps: number;
  readonly atMs: Millis;
}
