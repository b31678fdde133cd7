/**
 * Stores the records of numbered acquisitions, see `numbered-requests.ts`.
 *
 * A record is *active* while its acquisition holds or waits for the lock. Afterwards it is dropped, unless a number was
 * skipped: that request may still arrive, so the record stays as a *tombstone* until its deadline.
 */
import { assert, present } from "../../base/assert.ts";
import { namespaceOf } from "../../base/slots/key-slots.ts";
import {
  LOCK_SEQUENCE_OVERHEAD_BYTES,
  SEQUENCE_KEPT_MS,
  SEQUENCE_TOMBSTONES_BYTES_MAX,
  SEQUENCE_TOMBSTONES_MEMORY_SHARE,
  SEQUENCES_PER_HOLD_MAX,
} from "../../base/limits.ts";
import { NameMap } from "../../base/collections/name-map.ts";
import { SortedList } from "../../base/collections/sorted-list.ts";
import { PerDatabase } from "../keyspace/per-database.ts";
import { BucketIndex } from "../moves/bucket-index.ts";
import { formatToken } from "./format-token.ts";
import type { KeyspacePort } from "./keyspace-port.ts";
import { isOwnedBy, lockOf } from "./lock-facts.ts";
import type { LockLedger } from "./lock-ledger.ts";
import type { Lock, SequenceName, Waiter } from "./lock-records.ts";
import { endsBefore, SequenceRecord } from "./lock-records.ts";

type OwnerOfKey = Omit<SequenceName, "id">;
type RequestId = Pick<Waiter, "node" | "boot" | "request">;

class ActiveRecords {
  /** By {@link ownerKey}. Do not rely on the iteration order, which can differ between replicas. */
  readonly byOwner = new NameMap<Set<SequenceRecord>>();
  bytes = 0;
}

class Tombstones {
  readonly oldestFirst = new SortedList<SequenceRecord>(endsBefore);
  bytes = 0;
}

export class SequenceTable {
  readonly #ledger: LockLedger;
  readonly #host: KeyspacePort;
  readonly #findLock: (db: number, key: string) => Lock | null;
  /** By {@link recordKey}. Do not rely on the iteration order, which can differ between replicas. */
  readonly all = new NameMap<SequenceRecord>();
  readonly bySlot = new BucketIndex(
    () => this.all.values(),
    ({ key }: SequenceRecord) => [key],
  );
  readonly #active = new PerDatabase(() => new ActiveRecords());
  /** By namespace: one entry for each tenant, and one for all other databases. */
  readonly #tombstones: (Tombstones | undefined)[] = [];
  #tombstoneBytes = 0;
  /** The records to check when the operation ends. */
  readonly touched = new Set<SequenceRecord>();
  /** The ID of the acquisition whose request is being applied or granted. Empty if that request has no number. */
  running = "";

  constructor(
    ledger: LockLedger,
    host: KeyspacePort,
    findLock: (db: number, key: string) => Lock | null,
  ) {
    this.#ledger = ledger;
    this.#host = host;
    this.#findLock = findLock;
  }

  find(name: SequenceName): SequenceRecord | null {
    return this.all.get(recordKey(name)) ?? null;
  }

  /** Returns the memory that the active records of a database use. */
  activeBytes(db: number): number {
    return this.#active.of(db).bytes;
  }

  /** Records that a request is being applied. Its number must be above that of the record. */
  advance(record: SequenceRecord, number: number): void {
    assert(number >= record.number, "an older request is not applied [L17]");
    this.change(record);
    if (number > record.number + 1) {
      this.#ledger.setDeadline(record, this.#host.nowMs + SEQUENCE_KEPT_MS);
    }
    record.number = number;
    this.#dropEndedHolds(record);
  }

  /** Call this before changing a record. It is kept or dropped when the operation ends. */
  change(record: SequenceRecord): void {
    if (record.listedAs === "tombstone") this.#unlist(record);
    record.version += 1;
    this.#ledger.markDirty(record);
    this.touched.add(record);
  }

  /** Returns the acquisition's queued request, or null. */
  waiterOf(record: SequenceRecord): Waiter | null {
    return record.request === 0 ? null : this.#findWaiter(record, record);
  }

  /** Returns the ID of the acquisition that queued a request, or an empty string if the request has no number. */
  idOf(waiter: Waiter): string {
    for (const record of this.#activeOf(waiter.db, waiter.lock.key, waiter.owner)) {
      if (isSameRequest(record, waiter)) return record.id;
    }
    return "";
  }

  /** Records that a request has joined the queue. Returns false if it has not. */
  queued(record: SequenceRecord, asker: RequestId): boolean {
    if (this.#findWaiter(record, asker) === null) return false;
    record.node = asker.node;
    record.boot = asker.boot;
    record.request = asker.request;
    this.#list(record);
    return true;
  }

  /** Records a grant. `isOwn` is true if the request created the hold or added to its count. */
  granted(record: SequenceRecord, token: string, isOwn: boolean): void {
    this.change(record);
    this.#dropEndedHolds(record);
    if (record.has(token)) return;
    // A hold that has survived the new grant is the shared one that an upgrade has suspended.
    record.suspendedToken = record.token;
    record.isSuspendedOwn = record.isOwn;
    record.token = token;
    record.isOwn = isOwn;
    this.#list(record);
    if (!isOwn) this.#limitSharers(record);
  }

  /** Call this when a request relies on the owner's only hold without adding to its count. */
  reliedOn(db: number, key: string, owner: string): void {
    for (const record of this.#activeOf(db, key, owner)) {
      if (record.id === this.running) continue;
      if (!record.isOwn || this.#stateOf(record, record.token) !== "held") continue;
      this.change(record);
      record.isOwn = false;
      this.#ledger.undoable(() => (record.isOwn = true));
    }
  }

  /** Call this when a hold or a wait of the owner ends. */
  touch(db: number, key: string, owner: string): void {
    if (this.all.size === 0) return;
    for (const record of this.#activeOf(db, key, owner)) this.touched.add(record);
  }

  /** Call this when a database is flushed. */
  touchAll(db: number): void {
    for (const records of this.#active.of(db).byOwner.values()) {
      for (const record of records) this.touched.add(record);
    }
  }

  /** Stops expecting a delayed request whose SEQ number was skipped. */
  deadlinePassed(record: SequenceRecord): void {
    this.change(record);
    this.#ledger.setDeadline(record, 0);
  }

  /** Finishes an operation: drops the records that are no longer needed. */
  settle(): void {
    if (this.touched.size === 0) return;
    for (const record of this.touched) {
      this.#dropEndedHolds(record);
      if (record.request !== 0 && this.waiterOf(record) === null) {
        this.change(record);
        record.request = 0;
      }
      if (record.isActive || record.deadlineMs !== 0) this.#list(record);
      else this.forget(record);
    }
    this.touched.clear();
    this.#limitTombstones();
  }

  forget(record: SequenceRecord): void {
    this.#unlist(record);
    this.touched.delete(record);
    this.all.delete(record.recordKey);
    this.bySlot.remove(record);
    this.#ledger.setDeadline(record, 0);
    this.#ledger.addBytes(-sequenceBytes(record));
    this.#ledger.removeRow(record);
  }

  /** Adds a record from a checkpoint or a slot move. Returns false for a duplicate. */
  restore(record: SequenceRecord, deadlineMs: number): boolean {
    if (this.find(record) !== null) return false;
    this.#insert(record);
    this.#ledger.setDeadline(record, deadlineMs);
    this.#list(record);
    return true;
  }

  /** Creates the record of an acquisition with SEQ. The caller must pass it to {@link advance}. */
  create(name: SequenceName): SequenceRecord {
    const record = new SequenceRecord(this.#ledger.nextRowId(), name);
    this.#insert(record);
    return record;
  }

  #insert(record: SequenceRecord): void {
    record.recordKey = recordKey(record);
    record.ownerKey = ownerKey(record.key, record.owner);
    this.all.set(record.recordKey, record);
    this.bySlot.add(record);
    this.#ledger.addBytes(sequenceBytes(record));
  }

  #findWaiter({ db, key, owner }: OwnerOfKey, request: RequestId): Waiter | null {
    const waiters = this.#findLock(db, key)?.queue?.of(owner) ?? [];
    return waiters.find((waiter) => isSameRequest(request, waiter)) ?? null;
  }

  #activeOf(db: number, key: string, owner: string): Iterable<SequenceRecord> {
    if (this.all.size === 0) return NONE;
    return this.#active.of(db).byOwner.get(ownerKey(key, owner)) ?? NONE;
  }

  #list(record: SequenceRecord): void {
    const listedAs = record.isActive ? "active" : "tombstone";
    if (record.listedAs === listedAs) return;
    this.#unlist(record);
    record.listedAs = listedAs;
    if (listedAs === "tombstone") {
      this.#countTombstone(record, 1).insert(record);
      return;
    }
    const active = this.#active.of(record.db);
    const name = record.ownerKey;
    active.byOwner.set(name, (active.byOwner.get(name) ?? new Set<SequenceRecord>()).add(record));
    active.bytes += sequenceBytes(record);
  }

  #unlist(record: SequenceRecord): void {
    const { listedAs } = record;
    record.listedAs = null;
    if (listedAs === "tombstone") this.#countTombstone(record, -1).remove(record);
    if (listedAs !== "active") return;
    const active = this.#active.of(record.db);
    const name = record.ownerKey;
    const records = present(active.byOwner.get(name), "an active record is listed");
    records.delete(record);
    if (records.size === 0) active.byOwner.delete(name);
    active.bytes -= sequenceBytes(record);
  }

  #countTombstone(record: SequenceRecord, sign: 1 | -1): SortedList<SequenceRecord> {
    const tombstones = (this.#tombstones[namespaceOf(record.db)] ??= new Tombstones());
    tombstones.bytes += sign * sequenceBytes(record);
    this.#tombstoneBytes += sign * sequenceBytes(record);
    return tombstones.oldestFirst;
  }

  /** Drops the oldest tombstones of the tenant that has the most, so that no tenant can displace another's. */
  #limitTombstones(): void {
    const share = this.#host.limits.entryBytesMax * SEQUENCE_TOMBSTONES_MEMORY_SHARE;
    while (this.#tombstoneBytes > Math.min(share, SEQUENCE_TOMBSTONES_BYTES_MAX)) {
      let largest: Tombstones | undefined;
      for (const one of this.#tombstones) {
        if (one !== undefined && one.bytes > (largest?.bytes ?? 0)) largest = one;
      }
      this.forget(present(largest?.oldestFirst.first(), "there are tombstones"));
    }
  }

  /**
   * Limits the acquisitions that share one hold, by detaching the oldest. An owner that keeps requesting a lock that it
   * holds would otherwise add a record each time.
   */
  #limitSharers(newest: SequenceRecord): void {
    const sharers = [...this.#activeOf(newest.db, newest.key, newest.owner)].filter(
      (record) => record !== newest && record.token === newest.token && !record.isOwn,
    );
    if (sharers.length < SEQUENCES_PER_HOLD_MAX) return;
    const oldest = sharers.reduce((a, b) => (a.row < b.row ? a : b));
    this.change(oldest);
    oldest.dropHold();
  }

  #dropEndedHolds(record: SequenceRecord): void {
    if (record.suspendedToken !== "" && this.#stateOf(record, record.suspendedToken) === "ended") {
      this.change(record);
      record.suspendedToken = "";
    }
    if (record.token !== "" && this.#stateOf(record, record.token) === "ended") {
      this.change(record);
      record.dropHold();
    }
  }

  /**
   * Returns the state of the owner's hold with this token. Unlike a lookup, this expires nothing: a hold that is
   * overdue has not ended yet.
   */
  #stateOf({ db, key, owner }: OwnerOfKey, token: string): "held" | "suspended" | "ended" {
    const item = this.#host.database(db).get(key);
    if (item === undefined) return "ended";
    const lock = lockOf(item);
    const hold = lock?.sharedHolders?.get(owner) ?? (isOwnedBy(item, owner) ? item : null);
    if (hold !== null && formatToken(hold.tokenEpoch, hold.tokenCounter) === token) return "held";
    const suspended = lock?.suspendedSharedHold ?? null;
    if (suspended === null) return "ended";
    return formatToken(suspended.tokenEpoch, suspended.tokenCounter) === token
      ? "suspended"
      : "ended";
  }
}

const NONE: readonly SequenceRecord[] = [];

export function sequenceBytes({ key, owner, id }: SequenceName): number {
  // The key and the owner are also part of two index keys.
  return LOCK_SEQUENCE_OVERHEAD_BYTES + 3 * (key.length + owner.length) + 2 * id.length;
}

function isSameRequest(a: RequestId, b: RequestId): boolean {
  return a.request === b.request && a.node === b.node && a.boot === b.boot;
}

function ownerKey(key: string, owner: string): string {
  return `${key.length} ${key}${owner}`;
}

function recordKey({ db, key, owner, id }: SequenceName): string {
  return `${db} ${id.length} ${id}${ownerKey(key, owner)}`;
}
