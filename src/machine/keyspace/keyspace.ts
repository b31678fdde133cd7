/**
 * The keys of one group: its databases, deadlines, fencing tokens, what changed since the last
 * checkpoint, and undo. Operations are built from the few changes below; nothing else writes items.
 *
 * [K1] A key that is due at the entry's stamp counts as gone for every operation of that entry.
 * [K2] A read shows only what applied entries have done: it never expires a key.
 * [K3] A token is larger than every token handed out before it in this group.
 * [K4] No write leaves a key that is already due.
 * [K5] The bytes of all keys never grow past their bound, and what makes them no larger is never
 *      refused for it.
 */
import { assert } from "../../base/assert.ts";
import type { GroupId, Millis, WallMillis } from "../../base/ids.ts";
import {
  DATABASES,
  STATE_DATABASES,
  TENANTS_DATABASE,
  KEY_BYTES_MAX,
  NODE_STATE_BYTES_MAX,
  TOKEN_EPOCH_MAX,
  SCRIPT_REPLACED_BYTES_MAX,
  VALUE_BYTES_MAX,
} from "../../base/limits.ts";
import { Prng } from "../../base/prng.ts";
import type { ErrorReply } from "../../base/reply.ts";
import type { Digest } from "../digest.ts";
import {
  KEY_TOO_LONG,
  SCRIPT_REPLACES_TOO_MUCH,
  STATE_TOO_LARGE,
  TENANT_GONE,
  tenantHasBytes,
  tenantHasLocks,
  tenantHasWaiters,
  tenantLeaseTooLong,
  TOO_MANY_KEYS,
  VALUE_TOO_LONG,
  VOTE_FENCED,
} from "../error-replies.ts";
import { EventRecorder } from "../event-recorder.ts";
import type { NotificationClass } from "../events.ts";
import { FEATURES } from "../feature-level.ts";
import { Documents } from "../documents.ts";
import { Ownership } from "../moves/ownership.ts";
import { ticketId } from "../locks/ticket-id.ts";
import { isTenantDatabase } from "../namespace.ts";
import { COPY } from "../row-fields.ts";
import type { RowLedger } from "../row-ledger.ts";
import { markOf, NOT_STORED } from "../row-ledger.ts";
import { digestRecord, HOLDER_ROW, markOfRecord } from "../locks/lock-rows.ts";
import type { HolderRow } from "../locks/lock-rows.ts";
import type { Ending, KeyspacePort } from "../locks/keyspace-port.ts";
import { lockOf } from "../locks/lock-facts.ts";
import { LockTable } from "../locks/lock-table.ts";
import { Holder } from "../locks/lock-records.ts";
import type { MachineMeta } from "../state.ts";
import { bytesOf } from "../state-bytes.ts";
import { Database } from "./database.ts";
import type { Content, ContentChange } from "./value-type.ts";
import { CONTENTS } from "./value-decoder.ts";
import type { ItemRow } from "./item.ts";
import { expiresBefore, isDue, Item, NO_STRING, sizeOf, toItemRow } from "./item.ts";
import { Leftovers } from "./leftovers.ts";
import { List } from "./list.ts";
import { PerDatabase } from "./per-database.ts";
import { isVoteFenced } from "./redlock-votes.ts";
import type { TenantBounds } from "./tenant-bounds.ts";
import { boundsByDatabase } from "./tenant-bounds.ts";
import type { UndoJournal, UndoRecord } from "./undo-journal.ts";
import { changeOf } from "./undo-journal.ts";
import { WorkCounter } from "./work-counter.ts";

/** Where the grant counter ends: its 48 bits last 8.9 years at a million grants per second. */
const TOKEN_COUNTER_MAX = 2 ** 48 - 1;

const NO_USAGE: UndoJournal["before"] = { stateBytes: 0, tenantKeys: 0, tenantBytes: 0 };

export class Keyspace implements KeyspacePort {
  /** The feature level, which decides how operations behave, see `feature-level.ts`. */
  level = 0;
  /** Group time of the running entry or read. */
  nowMs: Millis = 0;
  /** Wall clock of the running entry or read. */
  wallMs: WallMillis = 0;
  /** Keys that expired on this node since it started. Not part of the replicated state. */
  expired = 0;
  /** Lookups of reads on this node that found a key. Not part of the replicated state. */
  hits = 0;
  /** Lookups of reads on this node that found none. Not part of the replicated state. */
  misses = 0;
  readonly events: EventRecorder;
  /** Elements and keys that commands have gone through since a script last set this to 0; it pays for them. */
  scanned = 0;
  readonly work = new WorkCounter();
  /** True while a script runs as part of a log entry. */
  inScript = false;
  /** Set when a read comes across a key that is due. */
  sawDue = false;
  /** Lock records, for all that items do not hold. */
  readonly locks: LockTable;
  readonly documents: Documents;
  readonly ownership: Ownership;
  readonly #rows: RowLedger;
  /** Of all databases: each write asks for it. */
  readonly #total = { bytes: 0 };
  readonly #databases = new PerDatabase(() => new Database(this.#total));
  readonly #flushedBelow: number[] = Array.from({ length: STATE_DATABASES }, () => 0);
  readonly #leftovers = new Leftovers();
  readonly #databaseKeysMax: number;
  /** The share of a group whose slots have never moved. */
  readonly #foundingBytesMax: number;
  /** The bound in the running entry. */
  #entryBytesMax: number;
  #tokenEpoch: number;
  #tokenCounter = 0;
  #reading = false;
  #journal: UndoJournal | null = null;
  /** Random numbers for entries, and the log index of the last entry that drew any. */
  #chance: Prng | null = null;
  #chanceSlot = 0;
  /** Those of tenants, by their databases, or null after a change of metadata. */
  #bounds: ReadonlyMap<number, TenantBounds> | null = null;
  /** Random numbers for reads of this node. Not part of the replicated state. */
  #readChance: Prng | null = null;

  constructor(
    rows: RowLedger,
    options: {
      readonly tokenEpoch: number;
      readonly databaseKeysMax: number;
      readonly stateBytesMax: number;
      readonly group: GroupId;
      readonly groups: number;
    },
  ) {
    this.#rows = rows;
    this.events = new EventRecorder(options.group);
    this.documents = new Documents(rows, (name) => this.metadataChanged("document", name));
    this.ownership = new Ownership(this.documents, options.group, options.groups);
    this.locks = new LockTable(rows, this);
    this.#tokenEpoch = options.tokenEpoch;
    this.#databaseKeysMax = options.databaseKeysMax;
    this.#foundingBytesMax = options.stateBytesMax;
    this.#entryBytesMax = options.stateBytesMax;
  }

  /** The most that all keys may take where an entry names no less. Once slots have moved, entries name the share. */
  get stateBytesMax(): number {
    return this.ownership.hasMoved ? NODE_STATE_BYTES_MAX : this.#foundingBytesMax;
  }

  /** The version of LOCK.WATCH: rises with each entry, and through a move. */
  get lockVersion(): number {
    return this.events.index + this.ownership.facts.versionBase;
  }

  /** A ticket for a node that may take the answer for that of another group, see `ticket-id.ts`. */
  shownTicket(ticket: number): number {
    return this.ownership.hasMoved ? ticketId(this.ownership.group, ticket) : ticket;
  }

  hasKeysIn(db: number): boolean {
    return this.#databases.isInUse(db) && this.database(db).size > 0;
  }

  get tokenEpoch(): number {
    return this.#tokenEpoch;
  }

  get tokenCounter(): number {
    return this.#tokenCounter;
  }

  /** The id that the next new row gets. */
  get nextRow(): number {
    return this.#rows.next;
  }

  /** By database; those behind the first 16 up to the last that was flushed. */
  get flushedBelow(): readonly number[] {
    const last = this.#flushedBelow.findLastIndex((row) => row > 0);
    return this.#flushedBelow.slice(0, Math.max(DATABASES, last + 1));
  }

  /** True when operations run as a read, which changes nothing. */
  get reading(): boolean {
    return this.#reading;
  }

  database(db: number): Database {
    return this.#databases.of(db);
  }

  /** Sets the clocks for the operations that follow. */
  begin(clock: { readonly nowMs: Millis; readonly wallMs: WallMillis }, reading: boolean): void {
    this.nowMs = clock.nowMs;
    this.wallMs = clock.wallMs;
    this.#reading = reading;
  }

  /** The bound for the bytes of all keys, as the last entry names it. */
  get entryBytesMax(): number {
    return this.#entryBytesMax;
  }

  /** Sets what all keys may take for the entry that begins, where that is less than they may at most. */
  boundState(bytesMax = Infinity): void {
    this.#entryBytesMax = Math.min(bytesMax, this.stateBytesMax);
  }

  /**
   * A random number below `bound`. All replicas draw the same in an entry, whose slot and time they share. A read is
   * answered by one node, which draws anew each time.
   */
  draw(bound: number): number {
    if (this.#reading) {
      this.#readChance ??= new Prng(`read ${this.nowMs}`);
      return this.#readChance.below(bound);
    }
    const slot = this.events.index;
    if (this.#chance === null || this.#chanceSlot !== slot) {
      this.#chance = new Prng(`${slot} ${this.nowMs}`);
      this.#chanceSlot = slot;
    }
    return this.#chance.below(bound);
  }

  /** The item of a key, or null; in an entry, a key that is due expires here [K1] [K2]. */
  lookup(db: number, key: string): Item | null {
    const item = this.database(db).get(key);
    if (item === undefined) return null;
    if (this.#reading) {
      if (isDue(item, this.nowMs)) this.sawDue = true;
      return item;
    }
    if (isDue(item, this.nowMs)) {
      const withSession = this.locks.endsWithSession(item);
      if (withSession ? this.locks.endItem(item, "lost") : this.expire(item)) return null;
    }
    const lock = lockOf(item);
    if (lock === null) return item;
    this.locks.refresh(lock);
    return lock.item === item ? item : null;
  }

  /** {@link lookup} for an operation that reads; counts hits and misses. */
  look(db: number, key: string): Item | null {
    const item = this.lookup(db, key);
    if (item === null) this.misses += 1;
    else this.hits += 1;
    return item;
  }

  /** True when an item counts as gone for the running operation. */
  isGone(item: Item): boolean {
    if (this.#reading || !isDue(item, this.nowMs)) return false;
    const lock = lockOf(item);
    return lock === null || !this.locks.goesOn(lock);
  }

  /**
   * Why `value` may not be written under the key, or null; `item` is the key's present item.
   * `promised` is what other writes of the same operation will add to the bytes of the state. Who writes several keys
   * asks {@link tenantRefusal} for all of them.
   */
  refusal(
    db: number,
    key: string,
    item: Item | null,
    valueLength: number,
    promised = 0,
  ): ErrorReply | null {
    if (valueLength > VALUE_BYTES_MAX) return VALUE_TOO_LONG;
    return this.placeRefusal(db, key, item, valueLength, promised);
  }

  /** {@link refusal} for a value whose length was looked at, and that counts so many bytes. */
  placeRefusal(
    db: number,
    key: string,
    item: Item | null,
    valueBytes: number,
    promised = 0,
  ): ErrorReply | null {
    if (this.#keepsTooMuch) return SCRIPT_REPLACES_TOO_MUCH;
    if (item === null) {
      if (this.database(db).size >= this.#databaseKeysMax) return TOO_MANY_KEYS;
      if (key.length > KEY_BYTES_MAX) return KEY_TOO_LONG;
      if (isVoteFenced(this, db, key)) return VOTE_FENCED;
    }
    const growth = growthOf(key, item, valueBytes);
    const refusal = this.growthRefusal(growth, promised);
    if (refusal !== null || !isTenantDatabase(db)) return refusal;
    return this.tenantRefusal(db, { keys: item === null ? 1 : 0, bytes: growth });
  }

  /** Why the tenant of a database may not have so many more keys and bytes, or null; so for everybody else. */
  tenantRefusal(
    db: number,
    more: { readonly keys: number; readonly bytes: number },
  ): ErrorReply | null {
    if (!isTenantDatabase(db) || (more.keys <= 0 && more.bytes <= 0)) return null;
    const bounds = this.tenantBounds(db);
    if (bounds === null) return TENANT_GONE;
    const { size, bytes } = this.database(db);
    const { tenantKeys, tenantBytes } = this.#reusable;
    if (more.keys > 0 && size + more.keys > Math.max(bounds.locks, tenantKeys)) {
      return tenantHasLocks(bounds);
    }
    const isOver = more.bytes > 0 && bytes + more.bytes > Math.max(bounds.bytes, tenantBytes);
    return isOver ? tenantHasBytes(bounds) : null;
  }

  /** Why the tenant of a database may not have so many more waiters, or null; so for everybody else. */
  tenantWaitRefusal(db: number, more = 1): ErrorReply | null {
    if (!isTenantDatabase(db)) return null;
    const bounds = this.tenantBounds(db);
    if (bounds === null) return TENANT_GONE;
    if (this.waitersIn(db) + more <= bounds.waiters) return null;
    return tenantHasWaiters(bounds);
  }

  /** Why a key of a tenant may not live until then, 0 for without an end; null where it may, and for everybody else. */
  tenantLeaseRefusal(db: number, deadlineMs: Millis): ErrorReply | null {
    const bounds = isTenantDatabase(db) ? this.tenantBounds(db) : null;
    if (bounds === null || bounds.leaseMs === Infinity) return null;
    if (deadlineMs !== 0 && deadlineMs - this.nowMs <= bounds.leaseMs) return null;
    return tenantLeaseTooLong(bounds.name, bounds.leaseMs);
  }

  /** How many requests wait in a database, for locks and for elements. */
  waitersIn(db: number): number {
    return this.locks.waiters.countIn(db) + this.locks.elements.waiters.countIn(db);
  }

  /** The limits of the tenant with this database; null if there is none. */
  tenantBounds(db: number): TenantBounds | null {
    this.#bounds ??= boundsByDatabase(this.database(TENANTS_DATABASE), this.ownership);
    return this.#bounds.get(db) ?? null;
  }

  /** Must be called after each change of a document, a user or a tenant. */
  metadataChanged(kind: "document" | "record", name: string): void {
    this.#bounds = null;
    this.events.metadata(kind, name);
  }

  /** A script keeps what it replaces until it has ended, for the case that it breaks a bound. */
  get #keepsTooMuch(): boolean {
    const kept = this.#journal?.bytes ?? 0;
    return kept > SCRIPT_REPLACED_BYTES_MAX && this.level >= FEATURES.commandsInLog;
  }

  /** Why a key may not become present that is absent, whatever it takes, or null. */
  roomRefusal(db: number, key: string): ErrorReply | null {
    const database = this.database(db);
    if (database.get(key) !== undefined) return null;
    return database.size >= this.#databaseKeysMax ? TOO_MANY_KEYS : null;
  }

  /** Why nobody may wait for keys with these names, or null. */
  keyRefusal(keys: readonly string[]): ErrorReply | null {
    return keys.some(({ length }) => length > KEY_BYTES_MAX) ? KEY_TOO_LONG : null;
  }

  /** Why a key may not be given this name, where no other key has it, or null. */
  renameRefusal(item: Item, key: string): ErrorReply | null {
    if (key.length > KEY_BYTES_MAX) return KEY_TOO_LONG;
    const growth = key.length - item.key.length;
    return this.growthRefusal(growth) ?? this.tenantRefusal(item.db, { keys: 0, bytes: growth });
  }

  /** Why the state may not grow by so many bytes, or null. */
  growthRefusal(growth: number, promised = 0): ErrorReply | null {
    const bytesMax = Math.max(this.#entryBytesMax, this.#reusable.stateBytes);
    if (growth <= 0 || this.stateBytes + promised + growth <= bytesMax) return null;
    return STATE_TOO_LARGE;
  }

  /**
   * A script or transaction may use again what it has freed, even above a limit. Otherwise a release that leaves a
   * marker key, as Redisson's does, would be rolled back for as long as the limit is exceeded.
   */
  get #reusable(): UndoJournal["before"] {
    const journal = this.#journal;
    return journal === null || this.level < FEATURES.limitRollback ? NO_USAGE : journal.before;
  }

  /** The bytes of all keys of the group, as the bound counts them [K5]. */
  get stateBytes(): number {
    return this.#total.bytes + this.locks.ledger.bytes;
  }

  /** Makes a key present, which grants it: a new token. The key must be absent. */
  create(db: number, key: string, value: string, deadlineMs: Millis): void {
    this.locks.notifier.notifyOfItem("acquired", this.createItem(db, key, value, deadlineMs), null);
  }

  /** {@link create} for who tells of it. */
  createItem(
    db: number,
    key: string,
    value: string,
    deadlineMs: Millis,
    content: Content | null = null,
  ): Item {
    this.#assertMayWrite(deadlineMs);
    const item = new Item(db, this.#rows.take(), key, value);
    item.content = content;
    item.deadlineMs = deadlineMs;
    this.#issueFencingToken(item);
    item.writtenMs = this.nowMs;
    const database = this.database(db);
    database.append(item);
    database.touch(item);
    if (this.#journal !== null) this.#journal.records.push({ kind: "created", item });
    this.events.keyChanged(db, key);
    this.locks.created(item);
    if (content !== null) this.locks.elements.fed(db, key);
    return item;
  }

  /** Makes a key present whose value is no string. */
  createContent(db: number, key: string, content: Content, deadlineMs: Millis = 0): Item {
    return this.createItem(db, key, NO_STRING, deadlineMs, content);
  }

  /** Notes a change of an item's content, which has been made. */
  changeContent(item: Item, { growth, undo }: ContentChange): void {
    this.#assertMayWrite(item.deadlineMs);
    const database = this.database(item.db);
    database.resized(item, growth);
    if (this.#journal !== null) {
      const takeBack = (): void => {
        undo();
        database.resized(item, -growth);
      };
      this.#journal.records.push(changeOf(item), { kind: "other", undo: takeBack });
    }
    // Each version of a row has a token of its own, see `markOf`.
    this.#issueFencingToken(item);
    item.writtenMs = this.nowMs;
    database.touch(item);
    this.events.keyChanged(item.db, item.key);
  }

  /**
   * Writes a present key. Another value is another owner, who gets a new token; the same value is
   * its owner extending the lease, as `SET key same PX` does, and keeps token and age. `regrant`
   * gives a new token in any case, and so does a lock that was shared.
   */
  update(item: Item, value: string, deadlineMs: Millis, regrant = false): void {
    this.#assertMayWrite(deadlineMs);
    if (item.content !== null && value !== NO_STRING) {
      this.displace(item);
      this.create(item.db, item.key, value, deadlineMs);
      return;
    }
    const lock = lockOf(item);
    const isShared = lock !== null && lock.mode !== "exclusive";
    if (!regrant && !isShared && item.value === value) {
      this.extend(item, deadlineMs);
      if (lock !== null) this.locks.renewed(lock);
      this.locks.notifier.notifyOfItem("renewed", item, lock?.exclusiveHolder ?? null);
      return;
    }
    if (lock === null) this.locks.notifier.notifyOfItem("broken", item, null);
    else this.locks.overwritten(item, lock);
    this.retake(item, value, deadlineMs);
    this.locks.notifier.notifyOfItem("acquired", item, null);
  }

  /** Sets the deadline of a key, whose owner stays. */
  extend(item: Item, deadlineMs: Millis): void {
    this.#assertMayWrite(deadlineMs);
    if (this.#journal !== null) this.#journal.records.push(changeOf(item));
    // A client that extends a lease to the same end whenever it is notified would never come to rest.
    if (item.deadlineMs !== deadlineMs) this.events.keyChanged(item.db, item.key);
    item.writtenMs = this.nowMs;
    const database = this.database(item.db);
    database.setDeadline(item, deadlineMs);
    database.touch(item);
  }

  /** Gives a present key to another owner, or to the same one anew: a new token. */
  retake(item: Item, value: string, deadlineMs: Millis): void {
    this.#assertMayWrite(deadlineMs);
    if (this.#journal !== null) {
      this.#journal.records.push(changeOf(item));
      this.#journal.bytes += item.value.length;
    }
    this.#issueFencingToken(item);
    this.#write(item, value, deadlineMs);
  }

  /** Writes value and deadline of a key that keeps its token. */
  rewrite(item: Item, value: string, deadlineMs: Millis): void {
    this.#assertMayWrite(deadlineMs);
    if (this.#journal !== null) this.#journal.records.push(changeOf(item));
    this.#write(item, value, deadlineMs);
  }

  #write(item: Item, value: string, deadlineMs: Millis): void {
    this.events.keyChanged(item.db, item.key);
    item.writtenMs = this.nowMs;
    const database = this.database(item.db);
    database.setValue(item, value);
    database.setDeadline(item, deadlineMs);
    database.touch(item);
  }

  /** Records a keyspace notification, with the class letter and the name that it has in Redis. */
  tellEvent(letter: NotificationClass, name: string, { db, key }: Pick<Item, "db" | "key">): void {
    this.events.notification(letter, name, db, key);
  }

  /** Frees a key, whoever holds it. */
  remove(item: Item, ending: Ending = "released", reason = ""): void {
    this.displace(item, ending, reason);
    if (ending === "expired") this.tellEvent("x", "expired", item);
    else this.tellEvent("g", "del", item);
  }

  /** Frees a key without the event of its end: another value or name takes its place, or all keys go. */
  displace(item: Item, ending: Ending = "released", reason = ""): void {
    assert(!this.#reading, "a read changes nothing [K2]");
    const lock = lockOf(item);
    if (lock === null) this.locks.notifier.notifyOfItem(ending, item, null, reason);
    else this.locks.removing(item, lock, ending, reason);
    this.events.keyChanged(item.db, item.key);
    this.database(item.db).remove(item);
    if (item.storedMark !== NOT_STORED) this.#rows.remove(item.row, item.storedMark);
    if (this.#journal !== null) {
      this.#journal.records.push({ kind: "removed", item });
      // One long list would use up all that a script may replace.
      this.#journal.bytes +=
        item.content instanceof List ? Math.min(sizeOf(item), VALUE_BYTES_MAX) : sizeOf(item);
    }
  }

  /** Drops all keys of a database, at no cost per key. */
  flush(db: number): void {
    assert(!this.#reading, "a read changes nothing [K2]");
    const database = this.database(db);
    // As in Redis, also where there was nothing.
    this.events.flushed(db);
    this.locks.endDelays(db);
    if (database.size === 0) return;
    this.locks.flush(db);
    const record: UndoRecord = {
      kind: "flushed",
      db,
      database,
      flushedBelow: this.#flushedBelow[db] ?? 0,
    };
    this.#total.bytes -= database.bytes;
    this.#databases.replace(db, new Database(this.#total));
    this.#flushedBelow[db] = this.#rows.next;
    this.#leftovers.add(database.rows);
    if (this.#journal !== null) this.#journal.records.push(record);
  }

  /** Takes away a key that is due; false if it stays, see `LockTable.endItem`. */
  expire(item: Item): boolean {
    const isGone = this.locks.endItem(item, "expired");
    if (isGone) this.expired += 1;
    return isGone;
  }

  /** The key that expires next, or null. */
  firstToExpire(): Item | null {
    let first: Item | null = null;
    for (const database of this.#databases.inUse) {
      const item = database.firstToExpire();
      if (item !== null && (first === null || expiresBefore(item, first))) first = item;
    }
    return first;
  }

  /** The earliest deadline, or null. The key is due once group time is *later* than this. */
  nextDeadlineMs(): Millis | null {
    const item = this.firstToExpire();
    const record = this.locks.ledger.heap.peek();
    if (item === null) return record === null ? null : record.deadlineMs;
    return record === null ? item.deadlineMs : Math.min(item.deadlineMs, record.deadlineMs);
  }

  // --- moves ---

  /** A key goes to another group. */
  evict(item: Item): void {
    this.database(item.db).remove(item);
    if (item.storedMark !== NOT_STORED) this.#rows.remove(item.row, item.storedMark);
  }

  /** A key comes from another group; false if it is here already. */
  admit(row: ItemRow): boolean {
    const item = this.#addRow(row);
    if (item !== null) this.database(item.db).touch(item);
    return item !== null;
  }

  /** From now on tokens and row ids are above all that another group has handed out [M4]. */
  goOnAbove(other: Pick<MachineMeta, "tokenEpoch" | "tokenCounter" | "nextRow">): void {
    const above = Math.max(other.tokenEpoch, Math.min(other.tokenEpoch + 1, TOKEN_EPOCH_MAX));
    this.#tokenEpoch = Math.max(this.#tokenEpoch, above);
    this.#tokenCounter = Math.max(this.#tokenCounter, other.tokenCounter);
    this.#rows.next = Math.max(this.#rows.next, other.nextRow);
  }

  /** Prepares up to `limit` more rows to be found by hash slot, so that no move has to do it for all at once; answers how many. */
  indexSlots(limit: number): number {
    let left = limit;
    for (const { rows } of this.#databases.inUse) left -= rows.index(left);
    for (const records of this.locks.records.inUse) left -= records.index(left);
    return limit - left;
  }

  // --- undo ---

  /** Starts to note changes. Ended by {@link keep} or {@link undo}. `tenantDb` is null for clients without a tenant. */
  beginUndo(tenantDb: number | null): void {
    assert(this.#journal === null, "journals do not nest");
    const tenant = tenantDb === null ? null : this.database(tenantDb);
    this.#journal = {
      records: [],
      bytes: 0,
      before: {
        stateBytes: this.stateBytes,
        tenantKeys: tenant?.size ?? 0,
        tenantBytes: tenant?.bytes ?? 0,
      },
      nextRow: this.#rows.next,
      tokenCounter: this.#tokenCounter,
      expired: this.expired,
    };
    this.events.beginUndo();
  }

  /** Changes of the running script or transaction so far; null outside of one. */
  get undoRecords(): UndoRecord[] | null {
    return this.#journal === null ? null : this.#journal.records;
  }

  /** Keeps the changes since {@link beginUndo}. */
  keep(): void {
    this.#journal = null;
  }

  /** Takes back every change since {@link beginUndo}: same keys, rows, deadlines and tokens. */
  undo(): void {
    const journal = this.#journal;
    assert(journal !== null, "undo needs a journal");
    this.#journal = null;
    for (let index = journal.records.length - 1; index >= 0; index -= 1) {
      this.#undoOne(journal.records[index] as UndoRecord);
    }
    this.#rows.next = journal.nextRow;
    this.#tokenCounter = journal.tokenCounter;
    this.expired = journal.expired;
    this.events.undo();
  }

  // --- checkpoints ---

  /** Rows that the next checkpoint hands out on behalf of keys, apart from removed ones. */
  get dirtySize(): number {
    let size = 0;
    for (const database of this.#databases.inUse) size += database.dirtySize;
    return size;
  }

  get leftoversSize(): number {
    return this.#leftovers.size;
  }

  /** Hands over the changed keys, and removes rows left over by flushes. */
  takeChanged(leftoversMax: number): (ItemRow | HolderRow)[] {
    assert(this.#journal === null, "checkpoints are taken between entries");
    const changed: (ItemRow | HolderRow)[] = [];
    for (const database of this.#databases.inUse) {
      for (const dirty of database.takeDirty()) {
        if (dirty instanceof Item) {
          const mark = markOf(dirty);
          this.#rows.store(dirty.storedMark, mark);
          dirty.storedMark = mark;
          changed.push(toItemRow(dirty));
        } else if (dirty instanceof Holder) {
          const mark = markOfRecord(dirty);
          this.#rows.store(dirty.storedMark, mark);
          dirty.storedMark = mark;
          changed.push(HOLDER_ROW(COPY, dirty));
        }
      }
    }
    this.#leftovers.take(leftoversMax, this.#rows);
    return changed;
  }

  restoreMeta(meta: MachineMeta): void {
    this.level = meta.level;
    this.#tokenEpoch = meta.tokenEpoch;
    this.#tokenCounter = meta.tokenCounter;
    for (let db = 0; db < STATE_DATABASES; db += 1) {
      this.#flushedBelow[db] = meta.flushedBelow[db] ?? 0;
    }
  }

  /** True when a row lies below the watermark of a flush; then it is cleared away in its turn. */
  restoreLeftover(db: number, row: number, mark: number): boolean {
    if (row >= (this.#flushedBelow[db] ?? 0)) return false;
    this.#leftovers.addRow(row, mark);
    return true;
  }

  /**
   * Takes a row of a checkpoint; rows come in ascending order of row id. Returns false for a key that
   * another row has already.
   */
  restoreRow(row: ItemRow): boolean {
    const mark = markOf(row);
    this.#rows.store(NOT_STORED, mark);
    if (this.restoreLeftover(row.db, row.row, mark)) return true;
    const item = this.#addRow(row);
    if (item !== null) item.storedMark = mark;
    return item !== null;
  }

  #addRow(row: ItemRow): Item | null {
    const database = this.database(row.db);
    if (database.get(row.key) !== undefined) return null;
    const content = row.kind === "string" ? null : CONTENTS[row.type](row.texts);
    if (row.kind !== "string" && content === null) return null;
    const value = row.kind === "string" ? row.value : NO_STRING;
    const item = new Item(row.db, row.row, row.key, value);
    item.content = content;
    item.deadlineMs = row.deadlineMs;
    item.tokenEpoch = row.tokenEpoch;
    item.tokenCounter = row.tokenCounter;
    item.sinceMs = row.sinceMs;
    item.writtenMs = row.writtenMs;
    database.append(item);
    return item;
  }

  /** Adds everything that replicas must agree on. */
  digest(digest: Digest): void {
    digest.addNumber(this.#tokenEpoch);
    digest.addNumber(this.#tokenCounter);
    for (let db = 0; db < STATE_DATABASES; db += 1) {
      const hasRows = this.hasKeysIn(db);
      // Older releases know of no others.
      if (db >= DATABASES && !hasRows && this.#flushedBelow[db] === 0) continue;
      const { rows } = this.database(db);
      digest.addNumber(this.#flushedBelow[db] ?? 0);
      digest.addNumber(rows.size);
      rows.visitAfter(0, (item) => {
        digest.addNumber(item.row);
        digest.addString(item.key);
        if (item.content !== null) digest.addString(item.content.type);
        for (const text of item.content?.texts() ?? [item.value]) digest.addString(text);
        digest.addNumber(item.deadlineMs);
        digest.addNumber(item.tokenEpoch);
        digest.addNumber(item.tokenCounter);
        digest.addNumber(item.sinceMs);
        digest.addNumber(item.writtenMs);
        const exclusiveHolder = lockOf(item)?.exclusiveHolder ?? null;
        if (exclusiveHolder !== null) digestRecord(digest, exclusiveHolder);
        return true;
      });
    }
  }

  #assertMayWrite(deadlineMs: Millis): void {
    assert(!this.#reading, "a read changes nothing [K2]");
    assert(deadlineMs === 0 || deadlineMs >= this.nowMs, "no write leaves a due key [K4]");
  }

  #issueFencingToken(item: Item): void {
    assert(this.#tokenCounter < TOKEN_COUNTER_MAX, "a token is left [K3]");
    this.#tokenCounter += 1;
    item.tokenEpoch = this.#tokenEpoch;
    item.tokenCounter = this.#tokenCounter;
    item.sinceMs = this.nowMs;
  }

  #undoOne(record: UndoRecord): void {
    switch (record.kind) {
      case "created":
        this.database(record.item.db).remove(record.item);
        return;
      case "removed": {
        const { item } = record;
        const database = this.database(item.db);
        database.restore(item);
        if (item.storedMark !== NOT_STORED) this.#rows.unremove();
        // It may have been clean; to hand it out once more does no harm.
        database.touch(item);
        return;
      }
      case "changed": {
        const { item } = record;
        const database = this.database(item.db);
        database.setDeadline(item, record.deadlineMs);
        database.setValue(item, record.value);
        item.tokenEpoch = record.tokenEpoch;
        item.tokenCounter = record.tokenCounter;
        item.sinceMs = record.sinceMs;
        item.writtenMs = record.writtenMs;
        return;
      }
      case "other":
        record.undo();
        return;
      case "flushed":
        this.#total.bytes += record.database.bytes;
        this.#databases.replace(record.db, record.database);
        this.#flushedBelow[record.db] = record.flushedBelow;
        this.#leftovers.unadd();
        return;
    }
  }
}

/** By how much a write of this length changes the bytes of the state. */
export function growthOf(key: string, item: Item | null, valueLength: number): number {
  if (item === null) return bytesOf(key.length, valueLength);
  return valueLength - sizeOf(item);
}
