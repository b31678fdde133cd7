/**
 * Tracks rows of flushed databases that are still on disk.
 *
 * Recovery ignores these rows because their IDs are below the database's flush watermark. They are deleted in
 * batches, because deleting a million rows in one transaction would stall every group on the node.
 */
import { STATE_DATABASES } from "../../base/limits.ts";
import { lockOf } from "../locks/lock-facts.ts";
import type { RowLedger } from "../checkpoint/row-ledger.ts";
import { NOT_STORED } from "../checkpoint/row-ledger.ts";
import type { Item } from "./item.ts";
import type { RowList } from "./row-list.ts";

export class Leftovers {
  /** The flush watermarks: for each database, the row id below which rows were flushed. */
  readonly flushedBelow: number[] = new Array<number>(STATE_DATABASES).fill(0);
  readonly #lists: RowList<Item>[] = [];
  /** The stored rows that recovery found below a flush watermark. */
  readonly #rows: { readonly row: number; readonly mark: number }[] = [];
  #size = 0;

  /** The number of rows that remain to be processed. */
  get size(): number {
    return this.#size;
  }

  /** Takes over the rows of a flushed database, and raises its watermark to `nextRow`. */
  add(db: number, list: RowList<Item>, nextRow: number): void {
    this.flushedBelow[db] = nextRow;
    this.#lists.push(list);
    this.#size += list.size;
  }

  /** Undoes the most recent {@link add}, given the previous watermark. */
  unadd(db: number, flushedBelow: number): void {
    this.flushedBelow[db] = flushedBelow;
    this.#size -= this.#lists.pop()?.size ?? 0;
  }

  addRow(row: number, mark: number): void {
    this.#rows.push({ row, mark });
    this.#size += 1;
  }

  /** Processes about `limit` rows, and schedules those that are on disk for deletion. */
  take(limit: number, ledger: RowLedger): void {
    let left = limit;
    while (left > 0 && this.#rows.length > 0) {
      for (const { row, mark } of this.#rows.splice(-left)) {
        ledger.remove(row, mark);
        left -= 1;
        this.#size -= 1;
      }
    }
    while (left > 0) {
      const list = this.#lists[0];
      if (list === undefined) return;
      const items = list.takeLast(left);
      if (items.length === 0) this.#lists.shift();
      for (const item of items) {
        if (item.storedMark !== NOT_STORED) ledger.remove(item.row, item.storedMark);
        const exclusiveHolder = lockOf(item)?.exclusiveHolder ?? null;
        if (exclusiveHolder === null || exclusiveHolder.storedMark === NOT_STORED) continue;
        ledger.remove(exclusiveHolder.row, exclusiveHolder.storedMark);
        left -= 1;
      }
      left -= items.length;
      this.#size -= items.length;
    }
  }
}
