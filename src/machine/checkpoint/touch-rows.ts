/** Marks every row of a state as changed, a few at a time, so that checkpoints write the whole state again. */
import { STATE_DATABASES } from "../../base/limits.ts";
import { sizeOf } from "../keyspace/item.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { RowList } from "../keyspace/row-list.ts";
import { lockOf } from "../locks/lock-facts.ts";
import type { Lock } from "../locks/lock-records.ts";
import type { MachineState } from "../machine-state.ts";

/** The approximate size of a row without its value. */
const ROW_BYTES = 128;

/**
 * Each step marks some rows and yields their approximate size. Entries may be applied between two steps, but only after
 * a checkpoint was taken. Rows that those entries create or change are written anyway.
 */
export function* touchAllRows(state: MachineState): Generator<number, void, void> {
  const { keyspace } = state;
  const { locks } = keyspace;
  const end = state.rows.next;
  for (let db = 0; db < STATE_DATABASES; db += 1) {
    for (const item of rowsBefore(end, () => keyspace.databaseIfInUse(db)?.rows)) {
      keyspace.database(db).touch(item);
      const holder = lockOf(item)?.exclusiveHolder ?? null;
      if (holder !== null) keyspace.database(db).touch(holder);
      yield ROW_BYTES + sizeOf(item);
    }
    if (!locks.records.isInUse(db)) continue;
    for (const lock of rowsBefore(end, () => locks.records.of(db))) {
      yield ROW_BYTES * touchLock(keyspace, lock);
    }
  }
  for (const records of [
    rowsBefore(end, () => locks.waiters.rows),
    rowsBefore(end, () => locks.elements.waiters.rows),
    rowsBefore(end, () => locks.sessions.rows),
    presentValues(locks.tickets.byNumber),
    presentValues(locks.sequences.all),
  ]) {
    for (const record of records) {
      locks.ledger.markDirty(record);
      yield ROW_BYTES;
    }
  }
  yield* keyspace.history.chunks.touchAll();
  for (const answer of locks.elements.answers) locks.ledger.markDirty(answer);
  for (const lost of locks.sessions.lost) locks.ledger.markDirty(lost);
  state.scripts.touchAll();
  state.replyWindows.touchAll();
  keyspace.receipts.touchAll();
  keyspace.missingKeys.deletions.touchAll();
  keyspace.documents.touchAll();
  // The rows of flushed databases count as stored until checkpoints have deleted them.
  while (keyspace.checkpoint.leftoversSize > 0) yield Infinity;
}

/** Returns the number of marked rows. */
function touchLock(keyspace: Keyspace, lock: Lock): number {
  keyspace.locks.ledger.markDirty(lock);
  const holders = [...(lock.auxiliaryHolders ?? []), ...(lock.sharedHolders?.values() ?? [])];
  if (lock.suspendedSharedHold !== null) holders.push(lock.suspendedSharedHold);
  for (const holder of holders) keyspace.database(lock.db).touch(holder);
  return 1 + holders.length;
}

/** Yields the rows with an ID below `end`. The list may change or be replaced between two rows. */
function* rowsBefore<T extends { readonly row: number }>(
  end: number,
  list: () => RowList<T> | undefined,
): Generator<T> {
  for (let after = 0; ;) {
    let next = null as T | null;
    list()?.visitAfter(after, (item) => {
      next = item;
      return false;
    });
    if (next === null || next.row >= end) return;
    after = next.row;
    yield next;
  }
}

/** Yields the values of the keys that the map has now, unless they have been deleted when their turn comes. */
function* presentValues<Key, Value>(map: {
  keys(): Iterable<Key>;
  get(key: Key): Value | undefined;
}): Generator<Value> {
  for (const key of [...map.keys()]) {
    const value = map.get(key);
    if (value !== undefined) yield value;
  }
}
