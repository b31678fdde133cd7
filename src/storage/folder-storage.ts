/**
 * Stores a node's log and checkpoints in its data directory.
 *
 *     commit ─────▶ frame in shared memory ──────▶ log thread ───▶ one write, one fdatasync ─▶ done
 *     checkpoint ─▶ write list in shared memory ─▶ state thread ─▶ one frame, one fdatasync ─▶ done
 *
 * A commit appends one frame to the log (`log-segment.ts`). A checkpoint appends one transaction to the state
 * file (`state-file.ts`), containing the changed rows, the applied log index and the log truncation point.
 * Commits and checkpoints do not wait for each other: at startup, entries after the checkpoint are replayed
 * and earlier entries are skipped.
 *
 * After a failed write, the caller may retry it or submit a different one.
 */
import { assert } from "../base/assert.ts";
import type { ByteWriter } from "../base/encoding/bytes.ts";
import type { GroupId, Millis, NodeId } from "../base/ids.ts";
import { LOG_SEGMENT_BYTES } from "../base/limits.ts";
import type {
  Commit,
  DropMark,
  Recovery,
  SnapshotInstall,
  SnapshotView,
  StateWrite,
  Storage,
  StorageDamage,
  Stored,
} from "../base/ports.ts";
import type { StoredState } from "../machine/state-bytes.ts";
import { decodeGroupMeta } from "../wire/state-codec.ts";
import { DamageWatch } from "./damage-watch.ts";
import { openFolder, type OpenFolder, type StorageOptions } from "./folder.ts";
import {
  BOOT_ROW,
  META_ROW,
  encodeFolderMeta,
  encodeCounter,
  rowsTable,
  type FolderMeta,
  type LogHead,
  type PeerStart,
  type Side,
} from "./format.ts";
import type { RetainedRecords } from "./retained-records.ts";
import { LogWriter } from "./log-writer.ts";
import { scan, type FolderRecovery, type Scan } from "./recovery.ts";
import { SegmentFiles } from "./segment-files.ts";
import { rewriteLogEnd } from "./rewrite.ts";
import { openView } from "./snapshots.ts";
import { StateWriteQueue } from "./state-write-queue.ts";
import { WorkThread } from "./work-thread.ts";
import {
  listCheckpoint,
  listClear,
  listDrop,
  listLogHead,
  listPeer,
  listRewritten,
  listRows,
  listSuspicion,
} from "./write-list.ts";

export type { StorageOptions } from "./folder.ts";
export type { FolderMeta, PeerStart } from "./format.ts";
export { StorageOpenError, type StorageOpenCode } from "./open-error.ts";

export interface OpenedStorage {
  readonly storage: FolderStorage;
  /** Valid until the first write. */
  readonly recovery: Recovery;
  readonly meta: FolderMeta;
  /** The durable boot counter: the number of starts with this directory, including this one. */
  readonly boot: number;
  /** The estimated number and size of the rows that `recovery` will load. */
  readonly stored: StoredState;
}

/** Storage metrics for INFO and Prometheus. */
export interface StorageStatistics {
  readonly commits: number;
  /** The time that the commits have spent in write and fsync, in microseconds. */
  readonly totalCommitUs: number;
  /** The number of log segments in use. */
  readonly segments: number;
  /** True while a file is known to be damaged. */
  readonly isDamaged: boolean;
  /** The number of times that a file was found damaged. */
  readonly damagedFiles: number;
}

/**
 * Opens a data directory, creating it if it is missing or empty.
 *
 * If the directory cannot be used, rejects with {@link StorageOpenError} and changes nothing. The caller must call
 * `close`, although a crash loses no acknowledged write.
 */
export async function openStorage(options: StorageOptions): Promise<OpenedStorage> {
  const { segmentBytes = LOG_SEGMENT_BYTES } = options;
  const opened = await openFolder(options);
  try {
    const read = scan(opened);
    const corrected = isUnused(read) ? options.initialMembersIfUnused?.(opened.meta) : undefined;
    const meta = { ...opened.meta, initialMembers: corrected ?? opened.meta.initialMembers };
    const folder = { ...opened, meta };
    const stored = storedState(folder, read);
    const boot = takeOver(folder, read);
    const files = new SegmentFiles(folder.directory, segmentBytes, read.logEnd);
    files.deleteBelow(read.logHead.firstSegment);
    files.prepareNext();
    // Wait until a new log's first segment is preallocated, so that the first commits are fast too.
    if (read.logEnd.position === 0) await files.settled();
    const storage = new FolderStorage(folder, read, files, options);
    return { storage, recovery: read.recovery, meta, boot, stored };
  } catch (thrown) {
    opened.close();
    throw thrown;
  }
}

/** True if the directory has only an identity: no log write of any group, no checkpoint and no record of a peer. */
function isUnused({ logEnd, peers, hasDropMarks, recovery }: Scan): boolean {
  if (logEnd.lastSequence > 0 || peers.size > 0 || hasDropMarks) return false;
  return Array.from({ length: recovery.groups }).every((_, id) => recovery.checkpoint(id) === null);
}

/** Returns the row count that the checkpoints record, and estimates the bytes from the average row size. */
function storedState({ state }: OpenFolder, { recovery }: Scan): StoredState {
  let rows = 0;
  for (let group = 0; group < recovery.groups; group++) {
    const checkpoint = recovery.checkpoint(group);
    rows += checkpoint === null ? 0 : (decodeGroupMeta(checkpoint.meta)?.machine.storedRows ?? 0);
  }
  const { written } = state;
  return { rows, bytes: Math.ceil((rows * written.bytes) / Math.max(1, written.rows)) };
}

/** Durably increments the boot counter, and cleans up after an interrupted process. Returns the new counter. */
function takeOver(folder: OpenFolder, read: Scan): number {
  const { directory, state, meta } = folder;
  rewriteLogEnd(directory, read.logEnd);
  state.rewriteLast();
  const boot = read.boot + 1;
  state.appendStart((transaction) => {
    transaction.value(META_ROW, encodeFolderMeta(meta, read.hasDropMarks));
    transaction.value(BOOT_ROW, encodeCounter(boot));
    read.sides.forEach((side, group) => {
      const table = rowsTable({ group, side: otherSide(side) });
      if (state.has(table)) transaction.clear(table);
    });
  });
  folder.nameState();
  return boot;
}

function otherSide(side: Side): Side {
  return side === 0 ? 1 : 0;
}

function nothing(): void {
  // The callback for writes whose failure is harmless.
}

/** Implements {@link Storage} with a data directory. Create it with {@link openStorage}. */
export class FolderStorage implements Storage {
  readonly #folder: OpenFolder;
  readonly #recovery: FolderRecovery;
  readonly #retained: RetainedRecords;
  readonly #files: SegmentFiles;
  readonly #log: LogWriter;
  readonly #state: StateWriteQueue;
  readonly #watch: DamageWatch;
  readonly #threads: readonly [log: WorkThread, state: WorkThread];
  readonly #sides: Side[];
  readonly #peers: Map<NodeId, PeerStart>;
  readonly #installing = new Set<GroupId>();
  #closing: Promise<void> | null = null;
  #committing = false;
  #checkpointing = false;
  #commits = 0;
  /** True while the log's new extent, without its obsolete segments, is being written. */
  #trimming = false;

  constructor(folder: OpenFolder, read: Scan, files: SegmentFiles, options: StorageOptions) {
    const threads = {
      log: new WorkThread("log-thread", options),
      state: new WorkThread("state-thread", {
        ...options,
        onNotice: (notice) => this.#watch.heard(notice),
      }),
    };
    this.#folder = folder;
    this.#recovery = read.recovery;
    this.#retained = read.retained;
    this.#files = files;
    this.#log = new LogWriter(read, {
      thread: threads.log,
      files,
      // Record each new segment immediately, so that its loss is detected even before the next checkpoint.
      onBegun: () => {
        this.#listLogHead(nothing);
      },
    });
    this.#threads = [threads.log, threads.state];
    this.#sides = [...read.sides];
    this.#peers = new Map(read.peers);
    this.#state = new StateWriteQueue(threads.state, folder.state.sequence);
    this.#watch = new DamageWatch(options, { writer: this.#log, files, trim: () => this.#trim() });
  }

  get damage(): StorageDamage | null {
    return this.#watch.damage;
  }

  get logEnd(): number {
    return this.#log.sequence;
  }

  get commitMs(): Millis | null {
    return this.#threads[0].latestWriteMs;
  }

  commit(commit: Commit, done: Stored): void {
    assert(!this.#committing, "one commit is in flight at a time");
    assert(this.#closing === null, "the storage is open");
    this.#committing = true;
    this.#endRecovery();
    this.#log.write(commit, (failure) => {
      this.#committing = false;
      if (failure === null) this.#commits += 1;
      if (this.#watch.isLogDamaged) this.#trim();
      done(failure);
    });
  }

  checkpoint(write: StateWrite, done: Stored): void {
    const { group, appliedIndex, cutThrough, meta, rows, rewritten } = write;
    assert(!this.#checkpointing, "one checkpoint is in flight at a time");
    assert(!this.#installing.has(group), "a group that gets a new state makes no checkpoint");
    assert(cutThrough <= appliedIndex, "a cut is at most applied");
    assert(this.#closing === null, "the storage is open");
    this.#checkpointing = true;
    this.#state.run(
      (writer) => {
        const side = this.#sides[group] ?? 0;
        listLogHead(writer, this.#log.head);
        listCheckpoint(writer, { group, appliedIndex, cutThrough, side }, meta);
        listRows(writer, { group, side }, rows);
        if (rewritten !== undefined) listRewritten(writer, { group, side }, rewritten);
      },
      (failure) => {
        this.#checkpointing = false;
        if (failure === null) this.#cut(group, cutThrough);
        if (failure === null && rewritten !== undefined) this.#watch.rewritten(group, rewritten);
        done(failure);
      },
    );
  }

  logBytes(group: GroupId): number {
    return this.#retained.bytes(group);
  }

  openSnapshot(group: GroupId): SnapshotView | null {
    assert(this.#closing === null, "the storage is open");
    return openView(this.#folder.directory, this.#state.sequence, group, () => {
      if (this.#closing === null) this.#state.run(listSuspicion, nothing);
    });
  }

  install(group: GroupId): SnapshotInstall {
    assert(this.#closing === null, "the storage is open");
    assert(!this.#installing.has(group), "a group gets one new state at a time");
    this.#installing.add(group);
    const old = this.#sides[group] ?? 0;
    // Write the snapshot to the group's inactive row table, so that the current checkpoint stays intact.
    const place = { group, side: otherSide(old) };
    let isCleared = false;
    let isInFlight = false;
    let hasEnded = false;
    const run = (list: (writer: ByteWriter) => void, done: Stored): void => {
      assert(!hasEnded, "the install goes on");
      assert(!isInFlight, "one call of an install is in flight at a time");
      isInFlight = true;
      this.#state.run(
        (writer) => {
          if (!isCleared) listClear(writer, place);
          list(writer);
        },
        (failure) => {
          isInFlight = false;
          if (failure === null) isCleared = true;
          done(failure);
        },
      );
    };
    const end = (unused: Side): void => {
      hasEnded = true;
      this.#installing.delete(group);
      this.#clear(group, unused);
    };
    return {
      rows: (rows, done) => run((writer) => listRows(writer, place, rows), done),
      finish: ({ appliedIndex, meta, cutThrough }, done) => {
        assert(cutThrough <= appliedIndex, "a cut is at most applied");
        // Log records that the snapshot covers may never have been chosen, so a restart must not load them.
        const head = { ...place, appliedIndex, cutThrough: appliedIndex };
        run(
          (writer) => listCheckpoint(writer, head, meta),
          (failure) => {
            if (failure === null) {
              this.#sides[group] = place.side;
              end(old);
              this.#cut(group, appliedIndex);
            }
            done(failure);
          },
        );
      },
      abort: () => {
        if (!hasEnded) end(place.side);
      },
    };
  }

  drop(mark: DropMark, done: Stored): void {
    const { group, through } = mark;
    assert(this.#closing === null, "the storage is open");
    assert(!this.#installing.has(group), "a group is not dropped during an install");
    this.#state.run(
      (writer) => listDrop(writer, mark, this.#folder.meta),
      (failure) => {
        if (failure === null) {
          this.#sides[group] = 0;
          this.#cut(group, through);
        }
        done(failure);
      },
    );
  }

  /** Returns the last recorded start of each peer. */
  peerStarts(): ReadonlyMap<NodeId, PeerStart> {
    return this.#peers;
  }

  /** Records a peer's start. It is visible immediately, and durable once `done` reports success. */
  rememberPeer(node: NodeId, start: PeerStart, done: Stored): void {
    assert(this.#closing === null, "the storage is open");
    this.#peers.set(node, start);
    this.#state.run((writer) => {
      listPeer(writer, { node, ...start });
    }, done);
  }

  /** Returns the metrics since the directory was opened. Does not access the disk, which may be slow or failing. */
  statistics(): StorageStatistics {
    return {
      commits: this.#commits,
      totalCommitUs: this.#threads[0].writeUs,
      segments: this.#log.segments,
      isDamaged: this.damage !== null,
      damagedFiles: this.#watch.found,
    };
  }

  /** Waits for the writes in flight, then closes all files and threads. Idempotent. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /** Stores the log's extent. `head` defaults to the extent at the time when the write runs. */
  #listLogHead(done: Stored, head?: LogHead): void {
    this.#state.run((writer) => {
      listLogHead(writer, head ?? this.#log.head);
    }, done);
  }

  #cut(group: GroupId, through: number): void {
    this.#retained.cut(group, through);
    this.#trim();
  }

  /** Deletes obsolete segments, after durably recording that the log no longer includes them. */
  #trim(): void {
    const head = this.#log.headWithoutOld;
    if (head === null || this.#trimming || this.#closing !== null) return;
    this.#trimming = true;
    this.#listLogHead((failure) => {
      this.#trimming = false;
      if (failure !== null) return;
      this.#log.deleteBefore(head);
      this.#watch.trimmed(head.firstSegment);
    }, head);
  }

  /**
   * Deletes the rows in one of a group's two row tables. After a failure, the next start or snapshot installation
   * deletes them.
   */
  #clear(group: GroupId, side: Side): void {
    this.#state.run((writer) => {
      listClear(writer, { group, side });
    }, nothing);
  }

  #endRecovery(): void {
    this.#folder.closeState();
    this.#recovery.end();
  }

  async #close(): Promise<void> {
    this.#watch.close();
    while (this.#committing || !this.#state.idle) {
      await new Promise((resolve) => setImmediate(resolve));
    }
    // Record the end of the log, so that the next start detects any missing commit.
    if (this.#commits > 0) await new Promise((resolve) => this.#listLogHead(resolve));
    for (const thread of this.#threads) await thread.close();
    await this.#files.close();
    this.#endRecovery();
    this.#folder.close();
  }
}
