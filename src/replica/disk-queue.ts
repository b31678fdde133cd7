/**
 * Serialises the disk writes of all groups. At most one log commit and one checkpoint are in flight, and the next
 * commit collects records in the meantime.
 *
 * A failed write is retried unchanged. Nothing in it has been acknowledged, and no later write may overtake it.
 */
import type { Millis } from "../base/ids.ts";
import {
  DISK_BACKLOG_BYTES_MAX,
  LOG_SEGMENT_BYTES,
  UNHURRIED_LOG_BYTES_MAX,
} from "../base/limits.ts";
import type { Commit, DropMark, StateWrite, Storage } from "../base/ports.ts";
import type { PeerContext } from "../group/context.ts";
import type { PersistEffect } from "../paxos/effects.ts";
import type { GroupReplica } from "./group-replica.ts";

/**
 * For each group, the number of its latest disk write in a commit. Paxos uses it to learn which records are
 * durable.
 */
export type Marks = ReadonlyMap<GroupReplica, number>;

export interface DiskEvents {
  stored(marks: Marks): void;
  checkpointed(write: StateWrite): void;
  /** Called after each failed attempt. `isNew` is true if the disk was working until now. */
  failed(failure: Error, isNew: boolean): void;
  /** Called when a commit has been failing for `storagePatienceMs`. */
  stalled(failure: Error): void;
  /** Called when no write is failing any more. */
  recovered(): void;
}

/** A commit that is collecting records. */
class PendingCommit {
  readonly log: Commit["log"][number][] = [];
  readonly promises: Commit["promises"][number][] = [];
  readonly marks = new Map<GroupReplica, number>();
  bytes = 0;
  isHurried = false;
}

/** The size that is charged for a record in addition to its value. */
const RECORD_BYTES = 64;

export class DiskQueue {
  readonly #storage: Storage;
  readonly #context: PeerContext;
  readonly #events: DiskEvents;
  #gathering = new PendingCommit();
  #committing = false;
  #committingSinceMs: Millis = 0;
  #lastCommitMs: Millis = 0;
  #checkpointing = false;
  /** The error from the last attempt of the commit in flight, or null. */
  #commitFailure: Error | null = null;
  /** The error from the last attempt of the checkpoint in flight, or null. */
  #checkpointFailure: Error | null = null;
  /** The last error of each replica deletion that is being retried. */
  readonly #dropFailures = new Map<DropMark, Error>();
  #isClosed = false;

  constructor(context: PeerContext, storage: Storage, events: DiskEvents) {
    this.#context = context;
    this.#storage = storage;
    this.#events = events;
  }

  get committing(): boolean {
    return this.#committing;
  }

  get checkpointing(): boolean {
    return this.#checkpointing;
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** The error of a write that is being retried, or null. */
  get failure(): Error | null {
    const failure = this.#commitFailure ?? this.#checkpointFailure;
    if (failure !== null || this.#dropFailures.size === 0) return failure;
    return [...this.#dropFailures.values()][0] ?? null;
  }

  /** The duration of the last commit, or of the one in flight if that is longer. Infinity while a write fails. */
  get commitMs(): Millis {
    if (this.failure !== null) return Infinity;
    return Math.max(this.#lastCommitMs, this.#committing ? this.#busyMs : 0);
  }

  /** A long script delays the callback of a commit, but that time is not the disk's. */
  get #busyMs(): Millis {
    return this.#storage.commitMs ?? this.#context.clock.monotonicMs() - this.#committingSinceMs;
  }

  /** True if the disk is failing or so slow that this node should not be a leader. */
  get isUnhealthy(): boolean {
    return this.failure !== null || this.#slow;
  }

  /**
   * True if the group must stop accepting records: commits are failing or hanging, or checkpoints are failing and
   * the log has outgrown one segment. The rest of the segment is then kept for elections.
   */
  isBlocked(group: GroupReplica): boolean {
    if (this.#commitFailure !== null || this.#slow) return true;
    return this.#checkpointFailure !== null && this.#storage.logBytes(group.id) > LOG_SEGMENT_BYTES;
  }

  /** The reason why the disk is unhealthy, or an empty string. */
  get problem(): string {
    if (this.failure !== null) return this.failure.message;
    return this.#slow ? "it does not respond in time" : "";
  }

  get #slow(): boolean {
    if (!this.#committing) return false;
    if (this.#gathering.bytes > DISK_BACKLOG_BYTES_MAX) return true;
    return this.#busyMs > this.#context.timings.diskPatienceMs;
  }

  /** Adds records to the next commit. */
  add(group: GroupReplica, effect: PersistEffect): void {
    const gathering = this.#gathering;
    for (const record of effect.records) {
      gathering.bytes += RECORD_BYTES;
      if (record.kind === "accepted") {
        const { index, ballot, value } = record;
        gathering.log.push({ group: group.id, index, ballot, value });
        gathering.bytes += value.length;
      } else {
        gathering.promises.push({ group: group.id, ballot: record.ballot });
      }
    }
    gathering.marks.set(group, effect.mark);
  }

  /**
   * Starts the next commit unless one is in flight. Without `atOnce`, records that nobody waits for are delayed
   * briefly.
   */
  commitIfIdle(atOnce: boolean): void {
    if (this.#committing || this.#isClosed || this.#gathering.marks.size === 0) return;
    if (atOnce || this.#isDue()) this.commitNow();
  }

  /** Starts a commit, even an empty one, unless one is in flight. */
  commitNow(): void {
    if (this.#committing || this.#isClosed) return;
    const commit = this.#gathering;
    this.#gathering = new PendingCommit();
    this.#committing = true;
    this.#committingSinceMs = this.#context.clock.monotonicMs();
    this.#writeCommit(commit);
  }

  /** Writes the collected records as soon as the disk is free. */
  hurry(): void {
    this.#gathering.isHurried = this.#gathering.marks.size > 0;
    this.commitIfIdle(false);
  }

  /** Starts a checkpoint. No other checkpoint may be in flight. */
  checkpoint(write: StateWrite): void {
    this.#checkpointing = true;
    this.#writeCheckpoint(write);
  }

  /** Deletes a group's data, and calls `done` once that is durable. No checkpoint of the group may be in flight. */
  drop(mark: DropMark, done: () => void): void {
    this.#storage.drop(mark, (failure) => {
      const failedBefore = this.failure !== null;
      if (failure === null) {
        this.#dropFailures.delete(mark);
        this.#reportRestore(failedBefore);
        done();
        return;
      }
      this.#dropFailures.set(mark, failure);
      this.#events.failed(failure, !failedBefore);
      this.#retryLater(() => this.drop(mark, done));
    });
  }

  /** Stops all further writes and retries, because the storage is about to be closed. */
  close(): void {
    this.#isClosed = true;
  }

  /**
   * True if the pending records should be written now. Delayed records need no timer, because this is checked on
   * every tick.
   */
  #isDue(): boolean {
    const { marks, bytes, isHurried } = this.#gathering;
    if (isHurried) return true;
    for (const { paxos } of marks.keys()) if (paxos.awaitsDisk) return true;
    // After a crash, the lock events of an entry that is not yet on disk would be announced again.
    if (this.#context.events.demand.anyLock > 0) return true;
    const sinceMs = this.#context.clock.monotonicMs() - this.#committingSinceMs;
    return bytes > UNHURRIED_LOG_BYTES_MAX || sinceMs >= this.#context.timings.tickMs / 2;
  }

  #writeCommit(commit: PendingCommit): void {
    this.#storage.commit(commit, (failure) => {
      if (failure === null) {
        this.#committing = false;
        // The time that was spent on failed attempts says nothing about the speed of the disk.
        if (this.#commitFailure === null) this.#lastCommitMs = this.#busyMs;
        const failedBefore = this.failure !== null;
        this.#commitFailure = null;
        this.#reportRestore(failedBefore);
        this.#events.stored(commit.marks);
        return;
      }
      const isNew = this.failure === null;
      if (this.#commitFailure === null) this.#reportStallLater();
      this.#commitFailure = failure;
      this.#events.failed(failure, isNew);
      this.#retryLater(() => {
        this.#writeCommit(commit);
      });
    });
  }

  #writeCheckpoint(write: StateWrite): void {
    this.#storage.checkpoint(write, (failure) => {
      if (failure === null) {
        this.#checkpointing = false;
        const failedBefore = this.failure !== null;
        this.#checkpointFailure = null;
        this.#reportRestore(failedBefore);
        this.#events.checkpointed(write);
        return;
      }
      const isNew = this.failure === null;
      this.#checkpointFailure = failure;
      this.#events.failed(failure, isNew);
      this.#retryLater(() => {
        this.#writeCheckpoint(write);
      });
    });
  }

  #reportRestore(failedBefore: boolean): void {
    if (failedBefore && this.failure === null) this.#events.recovered();
  }

  #retryLater(retry: () => void): void {
    if (this.#isClosed) return;
    this.#context.scheduler.after(this.#context.timings.storageRetryMs, () => {
      if (!this.#isClosed) retry();
    });
  }

  #reportStallLater(): void {
    this.#context.scheduler.after(this.#context.timings.storagePatienceMs, () => {
      if (this.#commitFailure !== null) this.#events.stalled(this.#commitFailure);
    });
  }
}
