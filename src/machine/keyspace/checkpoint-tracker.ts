/** The keys' part of a checkpoint. `../checkpoint/checkpoints.ts` combines it with the rest of the machine's state. */
import { assert } from "../../base/assert.ts";
import { DATABASES, STATE_DATABASES } from "../../base/limits.ts";
import { Holder } from "../locks/lock-records.ts";
import type { HolderRow } from "../locks/lock-rows.ts";
import { HOLDER_ROW, markOfRecord } from "../locks/lock-rows.ts";
import { COPY } from "../checkpoint/row-fields.ts";
import { markOf, NOT_STORED } from "../checkpoint/row-ledger.ts";
import type { MachineMeta } from "../checkpoint/state.ts";
import type { ItemRow } from "./item.ts";
import { Item, toItemRow } from "./item.ts";
import type { KeyStorage } from "./key-storage.ts";
import { loadItem } from "./load-item.ts";
import type { UndoJournal } from "./undo-journal.ts";

/** The part of the keyspace that checkpoints use. */
interface Host {
  level: number;
  readonly undo: { readonly journal: UndoJournal | null };
}

export class CheckpointTracker {
  readonly #storage: KeyStorage;
  readonly #host: Host;

  constructor(storage: KeyStorage, host: Host) {
    this.#storage = storage;
    this.#host = host;
  }

  /** For each database, the row id below which rows were flushed. Trailing zeros after the first 16 are omitted. */
  get flushedBelow(): readonly number[] {
    const last = this.#storage.leftovers.flushedBelow.findLastIndex((row) => row > 0);
    return this.#storage.leftovers.flushedBelow.slice(0, Math.max(DATABASES, last + 1));
  }

  /** The number of changed rows that the next checkpoint will write for keys, not counting deletions. */
  get dirtySize(): number {
    let size = 0;
    for (const database of this.#storage.databases.inUse) size += database.dirtySize;
    return size;
  }

  get leftoversSize(): number {
    return this.#storage.leftovers.size;
  }

  /** Returns about `rowsMax` of the changed rows, and marks them clean. */
  takeChanged(rowsMax: number): (ItemRow | HolderRow)[] {
    assert(this.#host.undo.journal === null, "checkpoints are taken between entries");
    const changed: (ItemRow | HolderRow)[] = [];
    let left = rowsMax;
    for (const database of this.#storage.databases.inUse) {
      const before = database.dirtySize;
      for (const dirty of database.takeDirty(left)) {
        if (dirty instanceof Item) {
          const mark = markOf(dirty);
          this.#storage.rows.store(dirty.storedMark, mark);
          dirty.storedMark = mark;
          changed.push(toItemRow(dirty));
        } else if (dirty instanceof Holder) {
          const mark = markOfRecord(dirty);
          this.#storage.rows.store(dirty.storedMark, mark);
          dirty.storedMark = mark;
          changed.push(HOLDER_ROW(COPY, dirty));
        }
      }
      left -= before - database.dirtySize;
    }
    return changed;
  }

  /** Marks up to `leftoversMax` rows of flushed databases for deletion. */
  takeLeftovers(leftoversMax: number): void {
    this.#storage.leftovers.take(leftoversMax, this.#storage.rows);
  }

  restoreMeta(meta: MachineMeta): void {
    this.#host.level = meta.level;
    this.#storage.tokens.epoch = meta.tokenEpoch;
    this.#storage.tokens.counter = meta.tokenCounter;
    for (let db = 0; db < STATE_DATABASES; db += 1) {
      this.#storage.leftovers.flushedBelow[db] = meta.flushedBelow[db] ?? 0;
    }
  }

  /** Returns true if a stored row belongs to a flushed database, and queues such a row for deletion. */
  restoreLeftover(db: number, row: number, mark: number): boolean {
    if (row >= (this.#storage.leftovers.flushedBelow[db] ?? 0)) return false;
    this.#storage.leftovers.addRow(row, mark);
    return true;
  }

  /** Loads a checkpoint row; call it in ascending row id order. Returns false for a duplicate key or invalid content. */
  restoreRow(row: ItemRow): boolean {
    const mark = markOf(row);
    this.#storage.rows.store(NOT_STORED, mark);
    if (this.restoreLeftover(row.db, row.row, mark)) return true;
    const item = loadItem(this.#storage.databases.of(row.db), row);
    if (item !== null) item.storedMark = mark;
    return item !== null;
  }
}
