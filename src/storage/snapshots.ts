/**
 * Provides a stable view of a group's latest checkpoint, so that it can be sent to a peer while new
 * checkpoints are written.
 */
import { join } from "node:path";
import { assert, BugError, present } from "../base/assert.ts";
import { ByteWriter } from "../base/encoding/bytes.ts";
import type { GroupId } from "../base/ids.ts";
import { ReadFailure, type SnapshotView } from "../base/ports.ts";
import { checkpointRow, DATA_FILE, decodeCheckpoint, rowsTable } from "./format.ts";
import { StateFile } from "./state-file.ts";
import { isDamage } from "./state-rows.ts";

/**
 * Opens a view of the group's latest checkpoint, or returns null if it has none. `sequence` identifies the last durable
 * transaction. The view stays valid even if a merge replaces the state file. `onDamage` is called before a read fails
 * because of damage.
 */
export function openView(
  directory: string,
  sequence: number,
  group: GroupId,
  onDamage: () => void,
): SnapshotView | null {
  return reading(onDamage, () => {
    const state = StateFile.open(join(directory, DATA_FILE), sequence);
    let view: SnapshotView | null = null;
    try {
      view = viewOf(state, group, onDamage);
    } finally {
      if (view === null) state.close();
    }
    return view;
  });
}

/** Runs `read`, and converts its I/O errors to `ReadFailure`. */
function reading<T>(onDamage: () => void, read: () => T): T {
  try {
    return read();
  } catch (thrown) {
    if (!(thrown instanceof Error) || thrown instanceof BugError) throw thrown;
    if (isDamage(thrown)) onDamage();
    throw new ReadFailure(thrown.message, { cause: thrown });
  }
}

function viewOf(state: StateFile, group: GroupId, onDamage: () => void): SnapshotView | null {
  const bytes = state.values().get(checkpointRow(group));
  if (bytes === undefined) return null;
  const { head, meta } = present(
    decodeCheckpoint(bytes),
    "a checkpoint was verified when it was made",
  );
  const rows = state.rows(rowsTable(head), { reusesBuffers: true });
  const scratch = new ByteWriter();
  let open = true;
  let next = rows.next();
  return {
    appliedIndex: head.appliedIndex,
    meta: Uint8Array.from(meta),
    next: (bytesMax) => {
      assert(open, "a view is read before it is closed");
      const places: { readonly row: number; readonly start: number; readonly end: number }[] = [];
      for (scratch.reset(); next !== null; next = reading(onDamage, () => rows.next())) {
        const start = scratch.length;
        if (places.length > 0 && start + next.end - next.start > bytesMax) break;
        scratch.range(next.bytes, next.start, next.end);
        places.push({ row: next.row, start, end: scratch.length });
      }
      const page = scratch.take();
      return places.map(({ row, start, end }) => ({ row, bytes: page.subarray(start, end) }));
    },
    close: () => {
      if (open) state.close();
      open = false;
    },
  };
}
