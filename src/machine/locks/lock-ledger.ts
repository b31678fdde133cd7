/**
 * Bookkeeping that all lock records share: row ids, the deadline heap, dirty rows for the next checkpoint, memory use
 * and undo steps.
 */
import { Heap } from "../../base/collections/heap.ts";
import type { Millis } from "../../base/ids.ts";
import { CLEAN } from "../keyspace/item.ts";
import type { RowLedger } from "../checkpoint/row-ledger.ts";
import { NOT_STORED } from "../checkpoint/row-ledger.ts";
import type { KeyspacePort } from "./keyspace-port.ts";
import type { LockRecord } from "./lock-records.ts";
import { endsBefore } from "./lock-records.ts";

export class LockLedger {
  readonly #rows: RowLedger;
  readonly #host: KeyspacePort;
  readonly heap = new Heap<LockRecord>(endsBefore);
  /** The records that changed since the last checkpoint. Holders are tracked by their database instead. */
  readonly #dirty: LockRecord[] = [];
  #bytes = 0;

  constructor(rows: RowLedger, host: KeyspacePort) {
    this.#rows = rows;
    this.#host = host;
  }

  /** The memory used by waiters, sessions, tickets and lock records. Holders are counted by their database. */
  get bytes(): number {
    return this.#bytes;
  }

  addBytes(bytes: number): void {
    this.#bytes += bytes;
  }

  get dirtySize(): number {
    return this.#dirty.length;
  }

  /** Allocates a row ID. Ticket numbers are drawn from the same counter. */
  nextRowId(): number {
    return this.#rows.take();
  }

  /** True if some overdue records have not been expired yet. Every access to a lock must then check its deadlines. */
  get hasOverdue(): boolean {
    const first = this.heap.peek();
    return first !== null && !this.#host.reading && first.deadlineMs < this.#host.nowMs;
  }

  /** True if the deadline has passed. A deadline of 0 never passes. */
  isPast(deadlineMs: Millis): boolean {
    return deadlineMs !== 0 && this.#host.nowMs > deadlineMs;
  }

  /** Sets the deadline of a record and updates the heap. */
  setDeadline(record: LockRecord, deadlineMs: Millis): void {
    const before = record.deadlineMs;
    if (before === deadlineMs) return;
    record.deadlineMs = deadlineMs;
    if (before === 0) {
      this.heap.push(record);
    } else if (deadlineMs === 0) {
      this.heap.remove(record);
    } else {
      this.heap.moved(record);
    }
  }

  /** Schedules the record's row for the next checkpoint. */
  markDirty(record: LockRecord): void {
    if (record.dirtyIndex !== CLEAN) return;
    record.dirtyIndex = this.#dirty.length;
    this.#dirty.push(record);
  }

  /** Deletes the record's row in the next checkpoint. */
  removeRow(record: LockRecord): void {
    const index = record.dirtyIndex;
    if (index !== CLEAN) {
      const last = this.#dirty.pop() as LockRecord;
      if (last !== record) {
        this.#dirty[index] = last;
        last.dirtyIndex = index;
      }
      record.dirtyIndex = CLEAN;
    }
    if (record.storedMark !== NOT_STORED) this.#rows.remove(record.row, record.storedMark);
  }

  /** Returns up to `rowsMax` changed records, and marks them clean. */
  takeDirty(rowsMax: number): readonly LockRecord[] {
    const taken = this.#dirty.splice(Math.max(0, this.#dirty.length - rowsMax));
    for (const record of taken) record.dirtyIndex = CLEAN;
    return taken;
  }

  /** Registers an undo step if a script or transaction is running. */
  undoable(undo: () => void): void {
    this.#host.undo.journal?.records.push({ kind: "other", undo });
  }
}
