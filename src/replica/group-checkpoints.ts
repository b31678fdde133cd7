/** Tracks how far a group's state has moved past its last checkpoint, and encodes the next checkpoint. */
import { assert } from "../base/assert.ts";
import type { LogIndex } from "../base/ids.ts";
import {
  CATCH_UP_ENTRIES_MAX,
  CHECKPOINT_LOG_BYTES,
  CHECKPOINT_LOG_BYTES_PER_SLICE_ROW,
  CHECKPOINT_REMOVED_PER_ROW,
  CHECKPOINT_ROWS,
  CHECKPOINT_SLICED_ROWS,
} from "../base/limits.ts";
import type { StateWrite } from "../base/ports.ts";
import type { RowBlocks } from "../wire/row-blocks.ts";
import { encodeGroupMeta, encodeRows } from "../wire/state-codec.ts";
import { CatchUpWindow } from "./catch-up-window.ts";
import type { GroupState } from "./group-state.ts";
import type { ReplicaOptions } from "./options.ts";

/**
 * The fraction of the log bytes kept for lagging followers that also stays on disk. Peers catch up only from the Paxos
 * log, which a restart does not refill, and the storage keeps a second copy in memory of all that it retains.
 */
const STORED_PART = 1 / 8;

/**
 * The size of the entries that are kept although every member has applied them. A member that crashes restarts from its
 * last checkpoint, and may need the later entries again. The extra half allows for a checkpoint that was being written.
 */
const RESTART_BYTES = 1.5 * CHECKPOINT_LOG_BYTES;

/** The rows that a checkpoint writes again for a repair, as a fraction of the log bytes that make a checkpoint due. */
const REWRITTEN_PART = 1 / 8;

export class GroupCheckpoints {
  /** The log index of the last checkpoint that is known to be on disk. */
  durableIndex: LogIndex;
  readonly #group: GroupState;
  readonly #appliedByPeers: () => LogIndex;
  readonly #logBytesMax: number;
  readonly #keptEntries: number;
  /** The applied entries that stay in the Paxos log, and the newer ones among them that also stay on disk. */
  readonly #window: CatchUpWindow;
  readonly #storedWindow: CatchUpWindow;
  /** The log index of the last checkpoint, which may still be on its way to the disk. */
  #takenIndex: LogIndex;
  /** The rows that the next checkpoint has encoded so far, and how many changed rows it was behind after the last slice. */
  #slices: { readonly rows: RowBlocks; readonly behind: number } | null = null;
  #logBytes = 0;
  /** The size of the entries between the durable checkpoint and the last one. */
  #unwrittenBytes = 0;
  /** Rows from this number on are in no checkpoint yet. 0 until the first checkpoint after the start. */
  #firstNewRow = 0;
  /** The rewrite of all rows that damage to the state file has made necessary. */
  #rewrite: { readonly damage: number; readonly steps: Iterator<number, void, void> } | null = null;

  constructor(group: GroupState, options: ReplicaOptions, appliedByPeers: () => LogIndex) {
    this.#appliedByPeers = appliedByPeers;
    this.#group = group;
    this.#logBytesMax = options.checkpointBytes ?? CHECKPOINT_LOG_BYTES;
    this.#keptEntries = options.keptEntries ?? CATCH_UP_ENTRIES_MAX;
    this.durableIndex = group.machine.appliedIndex;
    this.#takenIndex = this.durableIndex;
    this.#window = new CatchUpWindow(this.durableIndex);
    this.#storedWindow = new CatchUpWindow(this.durableIndex);
  }

  /** True if entries were applied since the last checkpoint. */
  get isBehind(): boolean {
    return this.#group.machine.appliedIndex > this.#takenIndex;
  }

  /** The size of the entries applied since the last checkpoint. */
  get logBytes(): number {
    return this.#logBytes;
  }

  /** True if a restart would need more applied entries than the peers keep, because a checkpoint is slow. */
  get isLate(): boolean {
    return this.#unwrittenBytes + this.#logBytes > RESTART_BYTES;
  }

  /** True if enough rows or log bytes have accumulated to justify a checkpoint. */
  get isDue(): boolean {
    if (this.#slices !== null) return true;
    const { checkpoints } = this.#group.machine;
    const sliceable = checkpoints.sliceableRows();
    if (sliceable >= CHECKPOINT_SLICED_ROWS) return true;
    const removed = checkpoints.removedRows();
    const others = checkpoints.dirtyRows() - sliceable - removed;
    if (others + removed / CHECKPOINT_REMOVED_PER_ROW >= CHECKPOINT_ROWS) return true;
    return this.#logBytes >= this.#logBytesMax && this.isBehind;
  }

  entryApplied(bytes: number): void {
    this.#window.applied(bytes);
    this.#storedWindow.applied(bytes);
    this.#logBytes += bytes;
  }

  /** Makes each of the next checkpoints write some unchanged rows again, until all are written. Idempotent. */
  rewrite(damage: number): void {
    if (this.#rewrite?.damage === damage) return;
    this.#rewrite = { damage, steps: this.#group.machine.checkpoints.touchAll() };
  }

  /** Returns the ID of the damage if the next checkpoint completes its rewrite. */
  #continueRewrite(): number | null {
    if (this.#rewrite === null) return null;
    const { damage, steps } = this.#rewrite;
    for (let bytes = 0; bytes <= this.#logBytesMax * REWRITTEN_PART;) {
      const step = steps.next();
      if (step.done === true) return damage;
      bytes += step.value;
    }
    return null;
  }

  /**
   * Encodes a slice of the next checkpoint. Returns false, having done nothing, if the rest is small enough for
   * {@link take}. A slice also takes as many rows as have changed since the previous one, so the checkpoint ends at any load.
   */
  encodeSlice(): boolean {
    const { machine } = this.#group;
    assert(!machine.isMidEntry, "a slice contains whole entries");
    const changed = machine.checkpoints.sliceableRows();
    const sliceRows = Math.ceil(this.#logBytesMax / CHECKPOINT_LOG_BYTES_PER_SLICE_ROW);
    const behind = Math.min(changed, this.#slices?.behind ?? Infinity) - sliceRows;
    if (behind <= 0) return false;
    const slice = machine.checkpoints.takeSlice(changed - behind);
    this.#slices = { rows: encodeRows(slice, [], this.#firstNewRow, this.#slices?.rows), behind };
    this.#firstNewRow = Math.max(this.#firstNewRow, (slice.at(-1)?.row ?? 0) + 1);
    return true;
  }

  /** Encodes the remaining changes since the last checkpoint. The log is truncated to at most `keepBytes` of applied entries. */
  take(keepBytes: number): StateWrite {
    const { id, machine, members, alone } = this.#group;
    assert(!machine.isMidEntry, "a checkpoint contains whole entries");
    const damage = this.#continueRewrite();
    const checkpoint = machine.checkpoints.take();
    const earlier = this.#slices?.rows;
    const rows = encodeRows(checkpoint.changed, checkpoint.removed, this.#firstNewRow, earlier);
    this.#slices = null;
    this.#firstNewRow = checkpoint.meta.nextRow;
    this.#takenIndex = machine.appliedIndex;
    this.#unwrittenBytes += this.#logBytes;
    this.#logBytes = 0;
    const keep = alone
      ? { operations: 0, bytes: 0 }
      : { operations: this.#keptEntries, bytes: keepBytes };
    const neededBytes = this.#window.bytesAfter(this.#appliedByPeers()) + RESTART_BYTES;
    this.#window.advance({ operations: keep.operations, bytes: Math.min(keep.bytes, neededBytes) });
    const stored = { operations: keep.operations, bytes: keep.bytes * STORED_PART };
    return {
      group: id,
      appliedIndex: this.#takenIndex,
      meta: encodeGroupMeta({ machine: checkpoint.meta, members }),
      rows,
      cutThrough: this.#storedWindow.advance(stored),
      ...(damage === null ? {} : { rewritten: { damage, rows: checkpoint.meta.storedRows } }),
    };
  }

  /** Records that a checkpoint is durable, and drops the truncated entries from memory. */
  written({ appliedIndex, cutThrough, rewritten }: StateWrite): void {
    const { paxos } = this.#group;
    if (rewritten?.damage === this.#rewrite?.damage) this.#rewrite = null;
    // A snapshot that was installed in the meantime may be further ahead.
    this.durableIndex = Math.max(this.durableIndex, appliedIndex);
    if (appliedIndex >= this.#takenIndex) this.#unwrittenBytes = 0;
    const cut = Math.min(cutThrough, this.#window.cut);
    if (cut > paxos.cutIndex) paxos.compact(cut);
  }

  snapshotInstalled(index: LogIndex): void {
    this.#rewrite = null;
    this.#slices = null;
    this.#takenIndex = index;
    this.durableIndex = index;
    this.#logBytes = 0;
    this.#unwrittenBytes = 0;
    this.#window.restart(index);
    this.#storedWindow.restart(index);
  }
}
