/**
 * The snapshots that backups are reading from this node. Each is a view of a checkpoint on disk, so a backup holds no
 * copy of the state in memory, and client requests run between two blocks.
 */
import { ByteWriter } from "../../base/encoding/bytes.ts";
import type { GroupId, Millis, LogIndex, WallMillis } from "../../base/ids.ts";
import { BACKUP_IDLE_MS, BACKUPS_OPEN_MAX, SNAPSHOT_CHUNK_BYTES } from "../../base/limits.ts";
import { ReadFailure, type SnapshotView, type StoredRow } from "../../base/ports.ts";
import type { ErrorReply, Reply } from "../../base/reply.ts";
import type { SnapshotReply } from "../../commands/paxos/paxos-backup.ts";
import * as errors from "../../admin/errors.ts";
import { findGroup } from "../../group/group.ts";
import type { HostedGroup } from "../../group/hosted-group.ts";
import { startedIndex } from "../../group/summary.ts";
import { nativeLatin1 } from "../../resp/latin-buffer.ts";
import type { NodeContext } from "../../router/node-context.ts";
import { encodeBlock } from "../../wire/row-blocks.ts";
import { LeadershipCheck } from "../leaders/leadership-check.ts";

/** A snapshot, followed by the slots that its group owns in it, see `KeySlots.text`. */
export type OpenReply = readonly [snapshot: SnapshotReply, slots: string];

/**
 * The snapshot, or null if slots moved while it was being opened, or `ASK_ANOTHER` if the leader has changed, or the
 * reason for another failure.
 */
export type OpenResult = OpenReply | null | ErrorReply | string;

/** How often a request checks whether its checkpoint is on disk. Slot moves may be paused meanwhile. */
const POLL_MS: Millis = 5;

/** Rows are read in small pages, so that few of them are alive during a garbage collection. */
const PAGE_BYTES = 4 * 1024;

/** A state of the leader that includes every write acknowledged before the request. */
interface Barrier {
  readonly index: LogIndex;
  readonly ownershipVersion: number;
}

interface Request {
  readonly group: GroupId;
  readonly done: (result: OpenResult) => void;
  readonly wallMs: WallMillis;
  readonly deadlineMs: Millis;
  readonly leadership: LeadershipCheck;
  barrier: Barrier | null;
}

interface OpenSnapshot {
  readonly group: GroupId;
  readonly view: SnapshotView;
  /** Reused for all blocks, because 64 MB of discarded buffers start a full garbage collection. */
  readonly scratch: ByteWriter;
  nextBlock: number;
  usedMs: Millis;
}

export class OpenSnapshots {
  readonly #context: NodeContext;
  readonly #open = new Map<string, OpenSnapshot>();
  readonly #requests = new Set<Request>();
  #lastNumber = 0;
  #isPolling = false;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** On a group's leader: opens a snapshot that has every write acknowledged so far. */
  open(group: GroupId, done: (result: OpenResult) => void): void {
    const { clock, timings } = this.#context;
    const deadlineMs = clock.monotonicMs() + timings.adminTimeoutMs;
    const wallMs = clock.wallMs();
    const leadership = new LeadershipCheck();
    this.#requests.add({ group, done, wallMs, deadlineMs, leadership, barrier: null });
    this.#pollSoon();
  }

  read(id: string, block: number): Reply {
    const snapshot = this.#open.get(id);
    // A block is read only once, so a reader that missed a reply must start again.
    if (snapshot?.nextBlock !== block) return errors.BACKUP_SNAPSHOT_CLOSED;
    snapshot.nextBlock += 1;
    snapshot.usedMs = this.#context.clock.monotonicMs();
    const reply = this.#reading(() => nextBlock(snapshot));
    if (!Array.isArray(reply)) this.close(id);
    return typeof reply === "string" ? errors.cannotBackUp(snapshot.group, reply) : reply;
  }

  close(id: string): void {
    this.#open.get(id)?.view.close();
    this.#open.delete(id);
  }

  /** Closes the snapshots of backups that have died. */
  expire(): void {
    const { clock, isStopping } = this.#context;
    for (const [id, { usedMs }] of this.#open) {
      if (isStopping || clock.monotonicMs() - usedMs > BACKUP_IDLE_MS) this.close(id);
    }
  }

  #pollSoon(delayMs: Millis = 0): void {
    if (this.#isPolling || this.#requests.size === 0) return;
    this.#isPolling = true;
    this.#context.scheduler.after(delayMs, () => {
      this.#isPolling = false;
      this.#pollSoon(this.#finishOneRequest() ? 0 : POLL_MS);
    });
  }

  /**
   * Completes at most one request, and returns true if it did. Opening a snapshot reads the state file's index, so
   * client requests must be able to run in between.
   */
  #finishOneRequest(): boolean {
    for (const request of this.#requests) {
      const reply = this.#reading(() => this.#attempt(request));
      if (reply === undefined) continue;
      this.#requests.delete(request);
      request.done(reply);
      return true;
    }
    return false;
  }

  /** Returns undefined while the request must wait. */
  #attempt(request: Request): OpenResult | undefined {
    const { self, groups, clock, isStopping, diskFailure } = this.#context;
    const hosted = findGroup(groups, request.group)?.hosted ?? null;
    if (isStopping) return `node ${self} is no longer its leader`;
    if (hosted === null || (request.barrier === null && !hosted.isLeader))
      return errors.ASK_ANOTHER;
    if (clock.monotonicMs() > request.deadlineMs) {
      const reason =
        request.barrier === null
          ? "cannot reach a majority"
          : `cannot write a checkpoint: ${diskFailure || "its disk is too slow"}`;
      return `node ${self} ${reason}`;
    }
    const barrier = (request.barrier ??= this.#barrier(request, hosted));
    if (barrier === null) return undefined;
    const { ownership, slots } = hosted.summary;
    // The checkpoint lies between the barrier and now. If no slots moved in that time, it has the current slots.
    if (ownership.version !== barrier.ownershipVersion) return null;
    const view = hosted.openSnapshot(barrier.index);
    if (view === null) return undefined;
    const id = this.#add(hosted.id, view);
    return [[hosted.id, id, view.appliedIndex, request.wallMs, byteString(view.meta)], slots.text];
  }

  #barrier({ leadership }: Request, hosted: HostedGroup): Barrier | null {
    if (!leadership.hasPassed(this.#context.group(hosted.id))) return null;
    const { summary } = hosted;
    hosted.requestCheckpoint();
    return { index: startedIndex(summary), ownershipVersion: summary.ownership.version };
  }

  /** Evicts the least recently used snapshot of the group if necessary, so dead backups never block a new one. */
  #add(group: GroupId, view: SnapshotView): string {
    const { self, boot, clock } = this.#context;
    const others = [...this.#open].filter(([, snapshot]) => snapshot.group === group);
    const [oldest] = others.sort(([, a], [, b]) => a.usedMs - b.usedMs);
    if (oldest !== undefined && others.length >= BACKUPS_OPEN_MAX) this.close(oldest[0]);
    this.#lastNumber += 1;
    const id = `${self}.${boot}.${this.#lastNumber}`;
    const scratch = new ByteWriter();
    this.#open.set(id, { group, view, scratch, nextBlock: 0, usedMs: clock.monotonicMs() });
    return id;
  }

  /** Returns the reason if the disk fails. */
  #reading<T>(read: () => T): T | string {
    try {
      return read();
    } catch (thrown) {
      if (!(thrown instanceof ReadFailure)) throw thrown;
      const { self } = this.#context;
      return `node ${self} cannot read its checkpoint: ${thrown.message}`;
    }
  }
}

/** Returns the number of rows and their encoding, or null at the end. */
function nextBlock({ view, scratch }: OpenSnapshot): [rows: number, block: string] | null {
  let count = 0;
  function* rows(): Generator<StoredRow> {
    while (scratch.length < SNAPSHOT_CHUNK_BYTES) {
      const page = view.next(PAGE_BYTES);
      if (page.length === 0) return;
      count += page.length;
      yield* page;
    }
  }
  const bytes = encodeBlock(rows(), scratch);
  return count === 0 ? null : [count, byteString(bytes)];
}

function byteString(bytes: Uint8Array): string {
  return nativeLatin1(bytes, 0, bytes.length);
}
