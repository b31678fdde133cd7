/** Iterates over the encoded rows of checkpoints. */
import { SNAPSHOT_CHUNK_BYTES } from "./limits.ts";
import type { RowWrite, SnapshotView, StoredRow } from "./ports.ts";

/** Yields the remaining rows of the view. Throws `ReadFailure`. */
export function* rowsOf(view: SnapshotView): Generator<StoredRow, void> {
  for (;;) {
    const page = view.next(SNAPSHOT_CHUNK_BYTES);
    if (page.length === 0) return;
    yield* page;
  }
}

/** Applies changes to rows. Both ascend by ID, and so does the result. */
export function* mergedRows<Row extends RowWrite>(
  rows: Iterable<Row>,
  changes: Iterable<RowWrite>,
): Generator<Row | StoredRow, void> {
  const iterator = rows[Symbol.iterator]();
  let next = iterator.next();
  for (const { row, bytes } of changes) {
    for (; next.done !== true && next.value.row <= row; next = iterator.next()) {
      if (next.value.row < row) yield next.value;
    }
    if (bytes !== null) yield { row, bytes };
  }
  for (; next.done !== true; next = iterator.next()) yield next.value;
}
