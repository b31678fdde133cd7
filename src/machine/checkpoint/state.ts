/**
 * The checkpoint format of a group's state: one metadata record, and one row per key, holder, waiter or other
 * record.
 *
 * Row IDs increase and are never reused, so rows that are written together are adjacent on disk.
 * `wire/state-codec.ts` encodes the rows.
 */
import type { Millis } from "../../base/ids.ts";
import { DOCUMENT_ROW } from "./documents.ts";
import type { ProposalName } from "../entry.ts";
import { HISTORY_ROW } from "../history/chunks.ts";
import { COLLECTION_LOCK_ROW, CONTENT_ROW, LEASED_HASH_ROW, STRING_ROW } from "../keyspace/item.ts";
import type { DeadlockRecord } from "../locks/lock-records.ts";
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
} from "../locks/lock-rows.ts";
import { RECEIPT_ROW, WAIT_RECEIPT_ROW } from "../receipts/receipt.ts";
import { REPLY_WINDOW_ROW } from "../replies/reply-window.ts";
import { SCRIPT_ROW, TENANT_SCRIPT_ROW } from "../script/script-cache.ts";
import { DELETIONS_ROW } from "../watch/deletion-log.ts";

export type { StoredReply } from "../replies/reply-content.ts";

/**
 * The row kinds. A row's first byte is its position in this list, counted from 1, so only append to
 * the list.
 */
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
  "leased-hash": LEASED_HASH_ROW,
  receipt: RECEIPT_ROW,
  "wait-receipt": WAIT_RECEIPT_ROW,
  deletions: DELETIONS_ROW,
} as const;

export type StateRow = ReturnType<(typeof ROW_FORMATS)[keyof typeof ROW_FORMATS]>;

/** The group-wide part of the state. */
export interface MachineMeta {
  /** The highest feature level of all entries, see `machine/feature-level.ts`. */
  readonly level: number;
  /** The group time of the last applied entry. A new leader continues from this time. */
  readonly nowMs: Millis;
  readonly nextRow: number;
  /** The upper 16 bits of fencing tokens. The lower 48 bits are the group's grant counter. */
  readonly tokenEpoch: number;
  /** The grant counter of the last issued token. */
  readonly tokenCounter: number;
  /** The proposal ID of the last executed entry that had one, or null. */
  readonly lastProposal: ProposalName | null;
  /** For each database, rows with a lower id were flushed but may still be on disk. */
  readonly flushedBelow: readonly number[];
  /** Script rows with a lower id were flushed but may still be on disk. */
  readonly scriptsFlushedBelow: number;
  /** The memory limit that the last entry set. 0 if stored below feature level 2. */
  readonly stateBytesMax: number;
  /** The tenants' restricted scripts and older debts, see `machine/access/tenant-work.ts`. Absent if there are none. */
  readonly tenantDebts?: readonly TenantDebt[];
  /** See `machine/checks/fingerprint.ts`. Absent if stored below feature level 11. */
  readonly fingerprint?: number;
  /** The last deadlocks that were broken, oldest first. */
  readonly deadlocks: readonly DeadlockRecord[];
  /** The number of the latest deadlock search that reached the group, or 0. */
  readonly deadlockLook: number;
  /**
   * The number of rows on disk after this checkpoint, including flushed rows that are not deleted
   * yet.
   */
  readonly storedRows: number;
  /** The 32-bit sum of the stored rows' fingerprints (see `row-ledger.ts`), which is verified at startup. */
  readonly storedDigest: number;
}

/** The changes since the previous checkpoint. The receiver owns this data exclusively. */
export interface Checkpoint {
  readonly meta: MachineMeta;
  readonly changed: readonly StateRow[];
  /** The ids of previously stored rows that must be deleted. */
  readonly removed: readonly number[];
}

/** The steps that a tenant had used beyond its RATE at a point of group time. Negative `steps` identify a restricted script. */
export interface TenantDebt {
  readonly db: number;
  readonly steps: number;
  readonly atMs: Millis;
}
