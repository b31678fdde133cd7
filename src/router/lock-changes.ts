/**
 * Remembers which locks of a group have changed recently, so that `LOCK.WATCH` knows whether it may wait. The history
 * starts with the first watcher and is dropped some time after the last one.
 *
 *          unknown │ since ─ ─ latest change per key ─ ─▶ applied
 */
import { keySlot } from "../base/slots/key-slots.ts";
import { LOCK_CHANGES_KEPT_MAX } from "../base/limits.ts";
import { NameMap } from "../base/collections/name-map.ts";
import type { Group } from "../group/group.ts";
import type { EventFilter, EventSource } from "../group/subscriptions.ts";
import { startedVersion } from "../group/summary.ts";
import type { EventOf } from "../machine/events.ts";
import { listingDatabase } from "../machine/namespace.ts";

const KINDS = ["lock-changed", "document", "gap"] as const;

interface LockName {
  readonly db: number;
  readonly key: string;
}

interface FollowedLock {
  readonly key: string;
  /** Every change of the lock after this version is sent to this node. */
  readonly since: number;
  readonly watchedTick: number;
}

interface WatchedGroup extends Pick<Group, "id" | "delivered"> {
  readonly summary: Pick<Group["summary"], "lockVersion">;
  readonly hosted: object | null;
}

export class LockChanges {
  readonly #source: EventSource;
  readonly #group: WatchedGroup;
  /** Ends the recording of changes; null while none are recorded. */
  #unsubscribe: (() => void) | null = null;
  /** Every change after this lock version is known. */
  #since = Infinity;
  /** The version of the latest change by lock, least recent first. */
  readonly #changedAt = new NameMap<number>();
  /** The version of the group's slot ownership when {@link #since} was last reset. */
  #ownershipVersion = 0;
  /** The locks whose changes other nodes send here, least recently watched first. A local replica reports all. */
  readonly #followed = new NameMap<FollowedLock>();
  readonly #filter: EventFilter<(typeof KINDS)[number]>;
  #tick = 0;
  #watchers = 0;
  #lastWatchedTick = 0;

  constructor(source: EventSource, group: WatchedGroup) {
    this.#source = source;
    this.#group = group;
    const names = (): string[] => [...this.#followed.values()].map(({ key }) => key);
    // Record changes before replies are sent, because a client may send its next LOCK.WATCH as soon as it has a
    // reply.
    this.#filter = { kinds: KINDS, group: group.id, stage: "invalidate", names };
  }

  get watcherCount(): number {
    return this.#watchers;
  }

  /**
   * Calls `listener` after each entry that may have changed the lock or has moved it to another group. Returns the
   * unsubscribe function.
   */
  watch({ db, key }: LockName, listener: () => void): () => void {
    const group = this.#group.id;
    if (this.#unsubscribe === null) this.#startRecording();
    if (this.#group.hosted === null) this.#follow(db, key);
    const filter = { kinds: KINDS, group, about: { db, key }, skipsRepeats: true };
    const stop = this.#source.subscribe(filter, (events) => {
      const hasChanged = events.some(({ kind }) => kind !== "document");
      if (hasChanged || !this.#group.delivered.slots.has(keySlot(db, key))) listener();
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
    const name = `${listingDatabase(db)}:${key}`;
    const isRemote = this.#group.hosted === null;
    if (isRemote && version < (this.#followed.get(name)?.since ?? Infinity)) return true;
    return version < this.#since || (this.#changedAt.get(name) ?? 0) > version;
  }

  /** Drops the history once there has been no watcher for `keepTicks`. */
  tick(tick: number, keepTicks: number): void {
    this.#tick = tick;
    if (this.#unsubscribe === null) return;
    for (const [name, { watchedTick }] of this.#followed) {
      if (tick - watchedTick <= keepTicks) break;
      this.#followed.delete(name);
    }
    if (this.#watchers > 0) this.#lastWatchedTick = tick;
    else if (tick - this.#lastWatchedTick > keepTicks) {
      this.#unsubscribe();
      this.#unsubscribe = null;
      this.#since = Infinity;
      this.#changedAt.clear();
      this.#followed.clear();
    }
  }

  #follow(db: number, key: string): void {
    const name = `${listingDatabase(db)}:${key}`;
    const { summary, delivered } = this.#group;
    // A new filter applies to all entries after the ones that this node knows of: see `FeedClient`.
    const since =
      this.#followed.get(name)?.since ?? Math.max(summary.lockVersion, delivered.lockVersion);
    this.#followed.delete(name);
    this.#followed.set(name, { key, since, watchedTick: this.#tick });
    this.#source.want(this.#filter, key);
    const [oldest = ""] = this.#followed.keys();
    if (this.#followed.size > LOCK_CHANGES_KEPT_MAX) this.#followed.delete(oldest);
  }

  #startRecording(): void {
    this.#forgetHistory();
    this.#unsubscribe = this.#source.subscribe(this.#filter, (events) => {
      for (const event of events) this.#record(event);
    });
  }

  #record(event: EventOf<(typeof KINDS)[number]>): void {
    if (event.kind === "document") {
      // Nothing is known about the past of slots that have just arrived.
      if (this.#group.delivered.ownership.version !== this.#ownershipVersion) this.#forgetHistory();
    } else if (event.kind === "gap" || event.key === null) this.#forgetHistory();
    else this.#recordChange(`${listingDatabase(event.db)}:${event.key}`);
  }

  #recordChange(name: string): void {
    this.#changedAt.delete(name);
    this.#changedAt.set(name, startedVersion(this.#group.delivered));
    if (this.#changedAt.size <= LOCK_CHANGES_KEPT_MAX) return;
    for (const [oldest, version] of this.#changedAt) {
      this.#changedAt.delete(oldest);
      this.#since = Math.max(this.#since, version);
      return;
    }
  }

  #forgetHistory(): void {
    const { delivered } = this.#group;
    this.#since = startedVersion(delivered);
    this.#ownershipVersion = delivered.ownership.version;
    this.#changedAt.clear();
  }
}
