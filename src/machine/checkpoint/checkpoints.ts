/** Turns the changes of a machine's state into checkpoints, and restores a new machine from the stored rows. */
import { assert } from "../../base/assert.ts";
import type { LogIndex } from "../../base/ids.ts";
import { CHECKPOINT_LEFTOVERS_MAX } from "../../base/limits.ts";
import { REPLAY_FLOOR } from "../frozen-machine.ts";
import { LockRestore } from "../locks/lock-restore.ts";
import { markOfRecord, toRecordRow } from "../locks/lock-rows.ts";
import type { MachineState } from "../machine-state.ts";
import type { Checkpoint, MachineMeta, StateRow } from "./state.ts";
import { touchAllRows } from "./touch-rows.ts";

const byRow = (a: StateRow, b: StateRow): number => a.row - b.row;

export class Checkpoints {
  readonly #state: MachineState;
  /** The restore in progress, or null. */
  #restore: { readonly meta: MachineMeta; readonly locks: LockRestore } | null = null;

  constructor(state: MachineState) {
    this.#state = state;
  }

  get isRestoring(): boolean {
    return this.#restore !== null;
  }

  /** Returns the number of rows that the next checkpoint would write or delete. */
  dirtyRows(): number {
    const { keyspace, scripts, replyWindows, rows } = this.#state;
    return (
      this.sliceableRows() +
      scripts.dirtySize +
      keyspace.documents.dirtySize +
      keyspace.history.chunks.dirtySize +
      replyWindows.dirtySize +
      keyspace.missingKeys.deletions.dirtySize +
      rows.removedSize +
      Math.min(keyspace.checkpoint.leftoversSize, CHECKPOINT_LEFTOVERS_MAX)
    );
  }

  /** Returns the part of {@link dirtyRows} that {@link takeSlice} can take. */
  sliceableRows(): number {
    const { checkpoint, locks, receipts } = this.#state.keyspace;
    return checkpoint.dirtySize + locks.ledger.dirtySize + receipts.dirtySize;
  }

  /** Returns the number of rows that the next checkpoint would delete, excluding those of flushed databases. */
  removedRows(): number {
    return this.#state.rows.removedSize;
  }

  /**
   * Returns about `rowsMax` changed rows ahead of {@link take}, ordered by row id. Entries may be applied before the next
   * call: a row that they change or delete is returned again. Slices alone are the state of no log index, so the caller
   * must store them atomically with the next result of `take`, and let later rows replace earlier ones.
   */
  takeSlice(rowsMax: number): StateRow[] {
    return this.#takeSliceable(rowsMax).sort(byRow);
  }

  /**
   * Returns the changes since the last checkpoint, ordered by row id. The caller must store them atomically. At most
   * `leftoversMax` rows of flushed databases are deleted; later checkpoints delete the rest.
   */
  take(leftoversMax: number = CHECKPOINT_LEFTOVERS_MAX): Checkpoint {
    const { keyspace, scripts, replyWindows, rows } = this.#state;
    const changed = this.#takeSliceable(Infinity);
    keyspace.checkpoint.takeLeftovers(leftoversMax);
    for (const script of scripts.takeChanged()) changed.push(script);
    for (const document of keyspace.documents.takeChanged()) changed.push(document);
    for (const chunk of keyspace.history.chunks.takeChanged()) changed.push(chunk);
    for (const window of replyWindows.takeChanged()) changed.push(window);
    for (const chunk of keyspace.missingKeys.deletions.takeChanged()) changed.push(chunk);
    const removed = rows.takeRemoved();
    changed.sort(byRow);
    removed.sort((a, b) => a - b);
    return { meta: this.#meta(), changed, removed };
  }

  /** See {@link touchAllRows}. */
  touchAll(): Iterator<number, void, void> {
    return touchAllRows(this.#state);
  }

  /** Starts to restore a new machine. Then call {@link restoreRow} for each row, and finally {@link finishRestore}. */
  restoreMeta(meta: MachineMeta): void {
    const state = this.#state;
    const { keyspace, scripts, tenantWork, rows } = state;
    assert(state.appliedIndex === 0 && this.#restore === null, "only a new machine is restored");
    state.nowMs = meta.nowMs;
    state.lastProposal = meta.lastProposal;
    state.fingerprint = meta.fingerprint ?? 0;
    rows.next = meta.nextRow;
    keyspace.checkpoint.restoreMeta(meta);
    scripts.restoreFlushedBelow(meta.scriptsFlushedBelow);
    tenantWork.restore(meta.tenantDebts ?? []);
    keyspace.locks.restoreDeadlocks(meta.deadlocks);
    keyspace.locks.deadlockLook = meta.deadlockLook;
    this.#restore = { meta, locks: new LockRestore(keyspace, rows) };
  }

  /**
   * Restores one row. Rows must arrive in ascending order of row id. Returns false if the row contradicts earlier ones,
   * which means that the storage is damaged and the machine is unusable.
   */
  restoreRow(row: StateRow): boolean {
    assert(this.#restore !== null, "the meta record comes first");
    const { keyspace, scripts, replyWindows, rows } = this.#state;
    if (row.row >= rows.next) return false;
    switch (row.kind) {
      case "string":
      case "content":
      case "collection-lock":
      case "leased-hash":
        return keyspace.checkpoint.restoreRow(row);
      case "script":
      case "tenant-script":
        return scripts.restoreRow(row);
      case "reply-window":
        return replyWindows.restoreRow(row);
      case "receipt":
      case "wait-receipt":
        return keyspace.receipts.restoreRow(row);
      case "document":
        return keyspace.documents.restoreRow(row);
      case "history":
        return keyspace.history.chunks.restoreRow(row);
      case "deletions":
        return keyspace.missingKeys.deletions.restoreRow(row);
      case "lock":
      case "holder":
      case "waiter":
      case "moved-waiter":
      case "polling-waiter":
      case "element-waiter":
      case "element-answer":
      case "session":
      case "lost-session":
      case "ticket":
      case "sequence":
        return this.#restore.locks.take(row);
    }
  }

  /**
   * Finishes the restore of the checkpoint that was taken at log index `appliedIndex`. Returns null if the rows match
   * the checkpoint's metadata, and otherwise a description of the damage.
   */
  finishRestore(appliedIndex: LogIndex): string | null {
    assert(this.#restore !== null, "the meta record comes first");
    const { meta, locks } = this.#restore;
    const { keyspace, rows } = this.#state;
    this.#restore = null;
    this.#state.appliedIndex = appliedIndex;
    keyspace.events.index = appliedIndex;
    keyspace.ownership.restored();
    keyspace.missingKeys.arrivals.restored();
    keyspace.history.restored();
    keyspace.restoreState.restored();
    keyspace.migrations.invalidate();
    keyspace.receipts.horizons.restored();
    if (meta.stateBytesMax > 0) keyspace.limits.setEntryBytesMax(meta.stateBytesMax);
    if (rows.storedRows !== meta.storedRows) {
      return `${meta.storedRows} rows were written, ${rows.storedRows} are there`;
    }
    if (rows.storedDigest !== meta.storedDigest) return "some rows are not those that were written";
    return locks.finish();
  }

  #takeSliceable(rowsMax: number): StateRow[] {
    assert(this.#restore === null, "a restore must be finished first");
    const { keyspace, rows } = this.#state;
    const keptRows = this.sliceableRows() - rowsMax;
    const left = (): number => this.sliceableRows() - keptRows;
    const changed: StateRow[] = keyspace.checkpoint.takeChanged(left());
    for (const record of keyspace.locks.ledger.takeDirty(left())) {
      const mark = markOfRecord(record);
      rows.store(record.storedMark, mark);
      record.storedMark = mark;
      changed.push(toRecordRow(record));
    }
    // Receipts come last, because they end soonest.
    for (const receipt of keyspace.receipts.takeChanged(left())) changed.push(receipt);
    return changed;
  }

  #meta(): MachineMeta {
    const { keyspace, scripts, tenantWork, rows, nowMs, lastProposal: last } = this.#state;
    const { level } = keyspace;
    // An empty group is below the replay floor, whose formats have neither a memory limit nor a fingerprint.
    const hasEntries = level >= REPLAY_FLOOR;
    const tenantDebts = tenantWork.debts;
    return {
      level,
      nowMs,
      nextRow: rows.next,
      tokenEpoch: keyspace.tokenEpoch,
      tokenCounter: keyspace.tokenCounter,
      lastProposal: last && { node: last.node, boot: last.boot, number: last.number },
      flushedBelow: [...keyspace.checkpoint.flushedBelow],
      scriptsFlushedBelow: scripts.flushedBelow,
      stateBytesMax: hasEntries ? keyspace.limits.entryBytesMax : 0,
      ...(tenantDebts.length === 0 ? {} : { tenantDebts }),
      ...(hasEntries ? { fingerprint: this.#state.fingerprint } : {}),
      deadlocks: keyspace.locks.deadlocks,
      deadlockLook: keyspace.locks.deadlockLook,
      storedRows: rows.storedRows,
      storedDigest: rows.storedDigest,
    };
  }
}
