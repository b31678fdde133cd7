/**
 * Gives missing keys a version for WATCH, from the feature `missingKeyVersions` on.
 *
 * [W1] A transaction never runs if a watched key has existed since WATCH found it missing. The version names the group,
 *      its next row ID and the end of the database's deletion log. EXEC searches the later deletions for the key, and
 *      aborts whenever the answer is not known.
 * [W2] A version survives one move of its slot, unless the source has deleted a key of the moved slots since the WATCH.
 *      EXEC itself moves slots to join its keys, so an idle cluster would otherwise abort transactions.
 * [W3] From the feature `portDelays` on, database 0 and the Redlock ports notice each other's keys, because they share
 *      their names. The log of `REDLOCK_LOCKS_DATABASE` lists the deletions of all ports, and a version also has the
 *      end of the other side's log. The ports do not notice each other, because one client writes to all of them.
 */
import type { KeySlot, KeySlots } from "../../base/slots/key-slots.ts";
import { databasesOf } from "../../base/slots/key-slots.ts";
import { FLUSH_DELETIONS_MAX, REDLOCK_LOCKS_DATABASE } from "../../base/limits.ts";
import type { Documents } from "../checkpoint/documents.ts";
import { FEATURES } from "../feature-level.ts";
import type { Database } from "../keyspace/database.ts";
import type { Item } from "../keyspace/item.ts";
import { keysOnPorts } from "../keyspace/port-exclusion.ts";
import type { UndoRecord } from "../keyspace/undo-journal.ts";
import { isHelperName } from "../locks/libraries/library-keys.ts";
import type { Ownership } from "../moves/ownership.ts";
import { isRecordDatabase, isRedlockDatabase } from "../namespace.ts";
import type { WatchedKey } from "../operation.ts";
import { markOfKey, slotOfMark } from "../receipts/key-marks.ts";
import type { RowLedger } from "../checkpoint/row-ledger.ts";
import type { Positions, SlotHistory } from "./arrivals.ts";
import { Arrivals } from "./arrivals.ts";
import { DeletionLog } from "./deletion-log.ts";

interface Host {
  readonly level: number;
  readonly tokenCounter: number;
  readonly documents: Documents;
  readonly ownership: Ownership;
  databaseIfInUse(db: number): Database | null;
}

const VERSION = /^-(\d{1,16})\.(\d{1,16})\.(\d{1,16})(?:\.([1-9]\d{0,15}))?$/;

interface Version {
  readonly group: number;
  readonly row: number;
  /** The end of the database's log, and of the other side's [W3]. */
  readonly position: number;
  readonly otherPosition: number;
}

/** For a larger transfer, any arrival counts as one of its slots. */
const TRACED_SLOTS_MAX = 16;

export class MissingKeys {
  readonly deletions: DeletionLog;
  readonly arrivals: Arrivals;
  readonly #rows: RowLedger;
  readonly #host: Host;

  constructor(rows: RowLedger, host: Host) {
    this.#rows = rows;
    this.#host = host;
    this.deletions = new DeletionLog(rows, host);
    this.arrivals = new Arrivals(host.documents);
  }

  get isOn(): boolean {
    return this.#host.level >= FEATURES.missingKeyVersions;
  }

  /** Returns the present version of every missing key of the database. */
  versionIn(db: number): string {
    if (!this.isOn) return "";
    const own = `-${this.#host.ownership.group}.${this.#rows.next}.${this.deletions.endOf(db)}`;
    const other = this.#otherLogOf(db);
    const otherPosition = other === null ? 0 : this.deletions.endOf(other);
    return otherPosition === 0 ? own : `${own}.${otherPosition}`;
  }

  /** Returns the database whose log has the deletions on the other side [W3], or null if there is none. */
  #otherLogOf(db: number): number | null {
    if (this.#host.level < FEATURES.portDelays) return null;
    if (db === 0) return REDLOCK_LOCKS_DATABASE;
    return isRedlockDatabase(db) ? 0 : null;
  }

  /** True if {@link mayHaveExisted} must judge this version. */
  isVersion(version: string): boolean {
    return this.isOn && (version === "" || version.startsWith("-"));
  }

  /** True unless it is certain that none of the keys has existed since it had its version [W1]. */
  mayHaveExisted(watched: readonly WatchedKey[]): boolean {
    const byDatabase = new Map<number, Map<number, number>>();
    const addSearch = (
      db: number,
      key: string,
      version: Version,
      sentPosition: number,
    ): boolean => {
      const mark = markOfKey(db, key);
      const position = this.#positionOf(version, sentPosition, db, slotOfMark(mark));
      if (position === null) return false;
      const positions = byDatabase.get(db) ?? new Map<number, number>();
      positions.set(mark, Math.min(position, positions.get(mark) ?? Infinity));
      byDatabase.set(db, positions);
      return true;
    };
    for (const { db, key, version: text } of watched) {
      // An overdue key counts too. A lookup would delete it, but the log gets that deletion only after the transaction.
      if (this.#host.databaseIfInUse(db)?.get(key) !== undefined) return true;
      const version = this.#parse(text, db);
      if (version === null || !addSearch(db, key, version, version.position)) return true;
      const other = isHelperName(key, this.#host.level) ? null : this.#otherLogOf(db);
      if (other === null) continue;
      const items =
        db === 0 ? keysOnPorts(this.#host, key) : [this.#host.databaseIfInUse(0)?.get(key)];
      if (items.some((item) => item !== undefined && item.row >= version.row)) return true;
      if (!addSearch(other, key, version, version.otherPosition)) return true;
    }
    return [...byDatabase].some(([db, positions]) => this.deletions.mayInclude(db, positions));
  }

  /** Returns null for a version about which nothing is known. */
  #parse(text: string, db: number): Version | null {
    const { ownership, tokenCounter } = this.#host;
    if (text === "") {
      // A version from below the feature level is certain only in a group that has never had a key.
      if (tokenCounter !== 0 || ownership.hasMoved) return null;
      return { group: ownership.group, row: Infinity, position: 0, otherPosition: 0 };
    }
    const match = VERSION.exec(text);
    if (match === null || (match[4] !== undefined && this.#otherLogOf(db) === null)) return null;
    const [group, row, position] = match.slice(1).map(Number) as [number, number, number];
    if (row > this.#rows.next) return null;
    return { group, row, position, otherPosition: Number(match[4] ?? 0) };
  }

  /** Returns the position from which this group's log has all deletions since the version, or null if there is none. */
  #positionOf({ group, row }: Version, position: number, db: number, slot: KeySlot): number | null {
    const arrival = this.arrivals.latestOf(slot);
    if (group === this.#host.ownership.group && row > (arrival?.row ?? this.arrivals.forgottenRow))
      return position;
    if (arrival?.source?.group !== group) return null;
    const { arrivedRow, quietFrom } = arrival.source;
    return row > arrivedRow && position >= (quietFrom[db] ?? 0) ? (arrival.ends[db] ?? 0) : null; // [W2]
  }

  /** Call this for a deletion outside an undo journal. */
  deleted({ db, key }: Pick<Item, "db" | "key">): void {
    if (!this.#records(db)) return;
    this.deletions.add(db, markOfKey(db, key));
    if (this.#otherLogOf(db) === 0 && !isHelperName(key, this.#host.level))
      this.deletions.add(REDLOCK_LOCKS_DATABASE, markOfKey(REDLOCK_LOCKS_DATABASE, key));
  }

  /** Call this for a flush outside an undo journal, with the database's former contents. */
  flushed(db: number, { size, rows }: Database): void {
    if (!this.#records(db)) return;
    if (size > FLUSH_DELETIONS_MAX) {
      if (this.#otherLogOf(db) === 0) this.deletions.addUnknown(REDLOCK_LOCKS_DATABASE);
      return this.deletions.addUnknown(db);
    }
    rows.visitAfter(0, (item) => {
      this.deleted(item);
      return true;
    });
  }

  /** Call this when a journal's changes are kept. The log needs no rollback, because it gets them only now. */
  kept(records: readonly UndoRecord[]): void {
    for (const record of records) {
      if (record.kind === "removed") this.deleted(record.item);
      else if (record.kind === "flushed") this.flushed(record.db, record.database);
    }
  }

  #records(db: number): boolean {
    return this.isOn && db !== REDLOCK_LOCKS_DATABASE && !isRecordDatabase(db);
  }

  /** Describes slots that leave this group, for {@link arrived} in their next group. */
  historyOf(slots: KeySlots): SlotHistory | undefined {
    if (!this.isOn) return undefined;
    return {
      group: this.#host.ownership.group,
      arrivedRow: this.#arrivedRowOf(slots),
      quietFrom: positionsIn(slots, (db) => this.deletions.quietFrom(db, slots)),
    };
  }

  #arrivedRowOf(slots: KeySlots): number {
    const { arrivals } = this;
    if (slots.size > TRACED_SLOTS_MAX) return arrivals.latestRow;
    let row = arrivals.forgottenRow;
    for (const [first, end] of slots.ranges()) {
      for (let slot = first; slot < end; slot += 1)
        row = Math.max(row, arrivals.latestOf(slot)?.row ?? 0);
    }
    return row;
  }

  /** Call this when the group gets slots, after it has raised its row IDs above those of their source. */
  arrived(slots: KeySlots, source?: SlotHistory): void {
    if (!this.isOn) return;
    const ends = positionsIn(slots, (db) => this.deletions.endOf(db));
    this.arrivals.add(slots, { row: this.#rows.take(), ends, source });
  }
}

function positionsIn(slots: KeySlots, positionOf: (db: number) => number): Positions {
  const databases = slots.namespaces.flatMap(({ size }, at) => (size > 0 ? databasesOf(at) : []));
  const pairs = databases.map((db) => [db, positionOf(db)] as const);
  return Object.fromEntries(pairs.filter(([, position]) => position > 0));
}
