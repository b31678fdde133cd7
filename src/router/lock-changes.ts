/**
 * Which locks of a group have changed lately, as far as this node has applied its log: what LOCK.WATCH
 * waits for.
 *
 *          forgotten, cannot tell │ since ─ ─ newest change per key ─ ─▶ applied
 *
 * Nothing is kept before the first watcher, nor for long after the last one.
 */
import type { Slot } from "../base/ids.ts";
import { LOCK_CHANGES_KEPT_MAX } from "../base/limits.ts";
import type { Machine } from "../machine/machine.ts";
import { Watchers } from "./lock-watchers.ts";

export class LockChanges {
  /** Every change after this slot is known; null while nothing is kept. */
  #since: Slot | null = null;
  /** The slot of the newest change by key, least recent first. */
  readonly #changedAt = new Map<string, Slot>();
  readonly #watchers = new Watchers<string>();
  /** Keys that the entry in work has changed; a database's name alone stands for all its keys. */
  #touched: string[] = [];
  #idleSinceTick = 0;
  /** That of the ownership which {@link #since} goes by. */
  #ownershipVersion = 0;

  get watcherCount(): number {
    return this.#watchers.size;
  }

  /** Calls `listener` after each entry that changes the lock, or may have, from now on; the answer ends that. */
  watch(
    machine: Machine,
    lock: { readonly db: number; readonly key: string },
    listener: () => void,
  ): () => void {
    if (this.#since === null) this.#begin(machine);
    return this.#watchers.add(nameOf(lock.db, lock.key), listener);
  }

  /** True when the lock has changed after `version`; true as well where this node cannot tell. */
  mayHaveChanged(db: number, key: string, version: Slot): boolean {
    if (this.#since === null || version < this.#since) return true;
    return (this.#changedAt.get(nameOf(db, key)) ?? 0) > version;
  }

  /** An entry was applied. */
  applied(machine: Machine): void {
    if (this.#touched.length === 0) return;
    const touched = this.#touched;
    this.#touched = [];
    const slot = machine.lockVersion;
    const called = new Set<string>();
    for (const name of touched) {
      if (name.includes(":")) this.#changed(name, slot, called);
      else this.#allChanged(`${name}:`, slot, called);
    }
    for (const name of called) this.#watchers.call(name);
  }

  /** Another state has taken the place of the group's: anything may have changed. */
  installed(machine: Machine): void {
    this.#touched = [];
    if (this.#since === null) return;
    this.#begin(machine);
    for (const name of this.#watchers.names()) this.#watchers.call(name);
  }

  /** Of slots that have entered nothing is known from before; watchers of those that have left look again. */
  slotsChanged({ ownership, lockVersion }: Machine): void {
    if (this.#since === null || ownership.facts.version === this.#ownershipVersion) return;
    this.#ownershipVersion = ownership.facts.version;
    this.#since = lockVersion;
    for (const name of this.#watchers.names()) {
      const colon = name.indexOf(":");
      if (ownership.owns(Number(name.slice(0, colon)), name.slice(colon + 1))) continue;
      this.#watchers.call(name);
    }
  }

  /** Stops keeping changes when nobody has watched for `patienceTicks`. */
  tick(machine: Machine, tick: number, patienceTicks: number): void {
    if (this.#since === null) return;
    if (this.#watchers.size > 0) this.#idleSinceTick = tick;
    else if (tick - this.#idleSinceTick > patienceTicks) {
      this.#since = null;
      this.#changedAt.clear();
      this.#touched = [];
      machine.onLockChanged = null;
    }
  }

  #begin(machine: Machine): void {
    this.#since = machine.lockVersion;
    this.#ownershipVersion = machine.ownership.facts.version;
    this.#changedAt.clear();
    machine.onLockChanged = (db, key) => {
      this.#touched.push(key === null ? String(db) : nameOf(db, key));
    };
  }

  #changed(name: string, slot: Slot, called: Set<string>): void {
    this.#changedAt.delete(name);
    this.#changedAt.set(name, slot);
    if (this.#watchers.has(name)) called.add(name);
    if (this.#changedAt.size <= LOCK_CHANGES_KEPT_MAX) return;
    for (const [oldest, changedAt] of this.#changedAt) {
      this.#changedAt.delete(oldest);
      this.#since = Math.max(this.#since ?? 0, changedAt);
      return;
    }
  }

  #allChanged(prefix: string, slot: Slot, called: Set<string>): void {
    // Which keys there were is not known: nobody can tell about any of them.
    this.#since = slot;
    for (const name of this.#watchers.names()) {
      if (!name.startsWith(prefix)) continue;
      called.add(name);
      this.#changedAt.set(name, slot);
    }
  }
}

function nameOf(db: number, key: string): string {
  return `${db}:${key}`;
}
