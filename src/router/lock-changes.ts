/**
 * Remembers which locks of a group have changed recently, so that `LOCK.WATCH` knows whether it may wait. The history
 * starts with the first watcher and is dropped some time after the last one.
 *
 *          unknown │ since ─ ─ latest change per key ─ ─▶ applied
 */
import { keySlot } from "../base/key-slots.ts";
import { LOCK_CHANGES_KEPT_MAX } from "../base/limits.ts";
import type { Group } from "../group/group.ts";
import type { EventSource } from "../group/subscriptions.ts";
import type { EventOf } from "../machine/events.ts";

const KINDS = ["lock-changed", "document", "gap"] as const;

interface LockName {
  readonly db: number;
  readonly key: string;
}

type WatchedGroup = Pick<Group, "id" | "delivered">;

export class LockChanges {
  readonly #source: EventSource;
  readonly #group: WatchedGroup;
  /** Ends the recording of changes; null while none are recorded. */
  #unsubscribe: (() => void) | null = null;
  /** Every change after this lock version is known. */
  #since = Infinity;
  /** The version of the latest change by lock, least recent first. */
  readonly #changedAt = new Map<string, number>();
  /** The version of the group's slot ownership when {@link #since} was last reset. */
  #ownershipVersion = 0;
  #watchers = 0;
  #lastWatchedTick = 0;

  constructor(source: EventSource, group: WatchedGroup) {
    this.#source = source;
    this.#group = group;
  }

  get watcherCount(): number {
    return this.#watchers;
  }

  /**
   * Calls `listener` after each entry that may have changed the lock or has moved it to another group. Returns the
   * unsubscribe function.
   */
  watch({ db, key }: LockName, listener: () => void): () => void {
    const { id: group, delivered } = this.#group;
    if (this.#unsubscribe === null) this.#startRecording();
    const stop = this.#source.subscribe({ kinds: KINDS, group, about: { db, key } }, (events) => {
      const hasChanged = events.some(({ kind }) => kind !== "document");
      if (hasChanged || !delivered.slots.has(keySlot(db, key))) listener();
    });
    this.#watchers += 1;
    let isWatching = true;
    return () => {
      if (isWatching) this.#watchers -= 1;
      isWatching = false;
      stop();
    };
  }

  /** Returns true if the lock has changed after `version`, or if this node cannot rule that out. */
  mayHaveChanged(db: number, key: string, version: number): boolean {
    // The routes of a remote group can show that a key has arrived before the group's events do.
    if (!this.#group.delivered.slots.has(keySlot(db, key))) return true;
    return version < this.#since || (this.#changedAt.get(`${db}:${key}`) ?? 0) > version;
  }

  /** Drops the history once there has been no watcher for `keepTicks`. */
  tick(tick: number, keepTicks: number): void {
    if (this.#unsubscribe === null) return;
    if (this.#watchers > 0) this.#lastWatchedTick = tick;
    else if (tick - this.#lastWatchedTick > keepTicks) {
      this.#unsubscribe();
      this.#unsubscribe = null;
      this.#since = Infinity;
      this.#changedAt.clear();
    }
  }

  #startRecording(): void {
    this.#forgetHistory();
    // The early stage keeps the history current for a client that watches again as soon as it has its reply.
    const filter = { kinds: KINDS, group: this.#group.id, stage: "invalidate" } as const;
    this.#unsubscribe = this.#source.subscribe(filter, (events) => {
      for (const event of events) this.#record(event);
    });
  }

  #record(event: EventOf<(typeof KINDS)[number]>): void {
    if (event.kind === "document") {
      // Nothing is known about the past of slots that have just arrived.
      if (this.#group.delivered.ownership.version !== this.#ownershipVersion) this.#forgetHistory();
    } else if (event.kind === "gap" || event.key === null) this.#forgetHistory();
    else this.#recordChange(`${event.db}:${event.key}`);
  }

  #recordChange(name: string): void {
    this.#changedAt.delete(name);
    this.#changedAt.set(name, this.#group.delivered.lockVersion);
    if (this.#changedAt.size <= LOCK_CHANGES_KEPT_MAX) return;
    for (const [oldest, version] of this.#changedAt) {
      this.#changedAt.delete(oldest);
      this.#since = Math.max(this.#since, version);
      return;
    }
  }

  #forgetHistory(): void {
    const { lockVersion, ownership } = this.#group.delivered;
    this.#since = lockVersion;
    this.#ownershipVersion = ownership.version;
    this.#changedAt.clear();
  }
}
