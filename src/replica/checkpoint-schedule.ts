/**
 * When each group's state goes to the disk: after much has changed, in quiet moments, and when
 * somebody needs a snapshot.
 */
import type { GroupId } from "../base/ids.ts";
import { CATCH_UP_BYTES_MAX } from "../base/limits.ts";
import type { DiskQueue } from "./disk-queue.ts";
import type { GroupReplica } from "./group-replica.ts";

export class CheckpointSchedule {
  readonly #disk: DiskQueue;
  readonly #groups: readonly GroupReplica[];
  /** Groups that may be due, in the order in which they get their turn: few of many change in a turn. */
  readonly #changed = new Set<GroupReplica>();
  #stopping = false;
  /** Groups that are checkpointed soon though little has changed. */
  readonly #wanted = new Set<GroupId>();
  /** The group whose checkpoint is in flight. */
  #writing: GroupId | null = null;
  /** Groups whose state is being replaced: no checkpoint may come between. */
  readonly #blocked = new Set<GroupId>();

  constructor(disk: DiskQueue, groups: readonly GroupReplica[]) {
    this.#disk = disk;
    this.#groups = groups;
  }

  /**
   * Every group that has something new, soon, and each of them once: those who go on would otherwise
   * have something new again whenever the last one is done, and a quiet moment of a node would leave
   * it with tiny checkpoints, one after the other, until nobody wants anything of it.
   */
  wantAll(): void {
    for (const group of this.#groups) if (this.#hasNews(group)) this.want(group);
  }

  want(group: GroupReplica): void {
    this.#wanted.add(group.id);
    this.#changed.add(group);
  }

  /** The group may be due: an entry was applied, or nobody has looked at it for a while. */
  changed(group: GroupReplica): void {
    this.#changed.add(group);
  }

  /** Only what entries have changed is worth a checkpoint from now on. */
  stopping(): void {
    this.#stopping = true;
  }

  block(group: GroupId): void {
    this.#blocked.add(group);
  }

  unblock(group: GroupId): void {
    this.#blocked.delete(group);
  }

  isWriting(group: GroupId): boolean {
    return this.#writing === group;
  }

  /** The checkpoint in flight is durable. */
  written(): void {
    this.#writing = null;
  }

  /** Hands over the next checkpoint that is due; false when there is none. Only while none is in flight. */
  start(): boolean {
    for (const group of this.#changed) {
      if (this.#blocked.has(group.id)) continue;
      this.#changed.delete(group);
      if (!this.#isDue(group)) continue;
      // Rows left over by a flush may take several checkpoints. The group has had its turn: others come first.
      this.#changed.add(group);
      this.#wanted.delete(group.id);
      this.#writing = group.id;
      const keepBytes = Math.floor(CATCH_UP_BYTES_MAX / this.#groups.length);
      this.#disk.checkpoint(group.takeCheckpoint(keepBytes));
      return true;
    }
    return false;
  }

  #isDue(group: GroupReplica): boolean {
    if (this.#wanted.has(group.id)) return true;
    return group.checkpointDue && (!this.#stopping || group.behindCheckpoint);
  }

  #hasNews(group: GroupReplica): boolean {
    return group.behindCheckpoint || (!this.#stopping && group.machine.dirtyRows() > 0);
  }
}
