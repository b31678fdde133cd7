/**
 * Lists the most recent deletions of each database, so that WATCH can notice a key that was created and deleted again.
 *
 * A deletion is stored as the mark of its key (`receipts/key-marks.ts`), and its *position* counts the earlier deletions
 * of its database. The log grows only at its end, so a checkpoint writes little more than the new marks.
 *
 * A full log drops its oldest marks, so idle databases leave their room to busy ones. It spares the databases that stay
 * within their share of a small reserve, so a busy tenant cannot displace a quiet one. Age is measured in row IDs.
 */
import type { KeySlots } from "../../base/slots/key-slots.ts";
import { DELETIONS_KEPT_MAX, GROUP_DELETIONS_KEPT_MIN } from "../../base/limits.ts";
import type { Digest } from "../checks/digest.ts";
import { FEATURES } from "../feature-level.ts";
import type { Ownership } from "../moves/ownership.ts";
import { decodeMarks, encodeMark, MARK_BYTES, slotOfMark } from "../receipts/key-marks.ts";
import { rowFormat } from "../checkpoint/row-fields.ts";
import type { RowLedger } from "../checkpoint/row-ledger.ts";
import { markOf, NOT_STORED } from "../checkpoint/row-ledger.ts";

/** The marks in one checkpoint row. */
const CHUNK_MARKS = 256;

/** The part of the log that is divided equally among the databases with marks. Changing it needs a feature level. */
const RESERVE_PART = 1 / 8;

/** The reserve keeps no marks that are older than this many row IDs. Changing it needs a feature level. */
const RESERVE_AGE_ROWS = 16 * DELETIONS_KEPT_MAX;

/** A slot move examines at most this many marks of a database, which takes about a millisecond. */
const EXAMINED_MARKS_MAX = 65_536;

export interface ChunkFields {
  readonly row: number;
  readonly database: number;
  /** The position of the first mark. */
  readonly first: number;
}

export const DELETIONS_ROW = rowFormat((fields, from: ChunkFields & { marks: string }) => ({
  kind: "deletions" as const,
  row: fields.varint(from.row),
  database: fields.db(from.database),
  first: fields.varint(from.first),
  marks: fields.text(from.marks),
}));

type DeletionsRow = ReturnType<typeof DELETIONS_ROW>;

export interface DeletionChunk extends ChunkFields {
  readonly marks: number[];
  storedMark: number;
}

interface Host {
  readonly level: number;
  readonly ownership: Ownership;
}

export class DeletionLog {
  readonly #rows: RowLedger;
  readonly #host: Host;
  /** The chunks of each database, oldest first. A database keeps at least one, which stores its position. */
  readonly #chunks = new Map<number, DeletionChunk[]>();
  readonly #dirty = new Set<DeletionChunk>();
  #size = 0;

  constructor(rows: RowLedger, host: Host) {
    this.#rows = rows;
    this.#host = host;
  }

  get dirtySize(): number {
    return this.#dirty.size;
  }

  /** All chunks, in the order of their rows. */
  get all(): DeletionChunk[] {
    return [...this.#chunks.values()].flat().sort((a, b) => a.row - b.row);
  }

  /** The position of the database's next deletion. */
  endOf(db: number): number {
    return endOf(this.#chunks.get(db) ?? []);
  }

  add(db: number, mark: number): void {
    const ages = this.#host.level >= FEATURES.agingMarks;
    let chunk = this.#chunks.get(db)?.at(-1);
    if (chunk === undefined || chunk.marks.length === CHUNK_MARKS)
      chunk = this.#open(db, this.endOf(db));
    else if (ages && this.#rows.next - chunk.row > CHUNK_MARKS) chunk = this.#renumber(chunk);
    chunk.marks.push(mark);
    this.#dirty.add(chunk);
    this.#size += 1;
    const share = DELETIONS_KEPT_MAX / this.#host.ownership.facts.groups;
    const limit = Math.max(share, GROUP_DELETIONS_KEPT_MIN);
    while (this.#size > limit)
      this.#dropFirstChunk(ages ? this.#oldestDatabase(limit) : this.#largestDatabase());
  }

  /** Records that any key of the database may have been deleted. */
  addUnknown(db: number): void {
    const end = this.endOf(db);
    for (const chunk of this.#chunks.get(db)?.splice(0) ?? []) this.#discard(chunk);
    this.#open(db, end + 1);
  }

  /** `positions` maps marks to positions. True unless it is certain that no mark was added at or after its position. */
  mayInclude(db: number, positions: ReadonlyMap<number, number>): boolean {
    const chunks = this.#chunks.get(db) ?? [];
    const [start, end] = [chunks[0]?.first ?? 0, endOf(chunks)];
    let from = end;
    // Testing five bits first saves most lookups in the map.
    let filter = 0;
    for (const [mark, position] of positions) {
      if (position < start || position > end) return true;
      from = Math.min(from, position);
      filter |= 1 << (mark & 31);
    }
    const found = this.#findLast(db, from, (mark, position) => {
      return (filter & (1 << (mark & 31))) !== 0 && position >= (positions.get(mark) ?? Infinity);
    });
    return found !== null;
  }

  /** Returns a position from which no key of the slots has been deleted. */
  quietFrom(db: number, slots: KeySlots): number {
    const start = this.#chunks.get(db)?.[0]?.first ?? 0;
    const from = Math.max(start, this.endOf(db) - EXAMINED_MARKS_MAX);
    const last = this.#findLast(db, from, (mark) => slots.has(slotOfMark(mark)));
    return last === null ? from : last + 1;
  }

  #findLast(
    db: number,
    from: number,
    matches: (mark: number, position: number) => boolean,
  ): number | null {
    const chunks = this.#chunks.get(db) ?? [];
    for (let index = chunks.length - 1; index >= 0; index -= 1) {
      const { first, marks } = chunks[index] as DeletionChunk;
      for (let at = marks.length - 1; at >= 0; at -= 1) {
        if (first + at < from) return null;
        if (matches(marks[at] as number, first + at)) return first + at;
      }
    }
    return null;
  }

  /** Gives the last chunk of a database a new row ID, so that its ID shows the age of its newest mark. */
  #renumber(chunk: DeletionChunk): DeletionChunk {
    this.#chunks.get(chunk.database)?.pop();
    this.#discard(chunk);
    return this.#open(chunk.database, chunk.first, [...chunk.marks]);
  }

  #open(database: number, first: number, marks: number[] = []): DeletionChunk {
    const chunk = { row: this.#rows.take(), database, first, marks, storedMark: NOT_STORED };
    this.#append(chunk);
    this.#dirty.add(chunk);
    return chunk;
  }

  #append(chunk: DeletionChunk): void {
    const chunks = this.#chunks.get(chunk.database);
    if (chunks === undefined) this.#chunks.set(chunk.database, [chunk]);
    else chunks.push(chunk);
    this.#size += chunk.marks.length;
  }

  /** Returns the database with the oldest marks outside the reserve. A full log always has one. */
  #oldestDatabase(limit: number): number {
    const filled = [...this.#chunks.values()].filter((chunks) => sizeOf(chunks) > 0);
    const reserved = (RESERVE_PART * limit) / filled.length;
    let oldest = { row: Infinity, database: 0 };
    for (const chunks of filled) {
      const chunk = chunks[0] as DeletionChunk;
      const isYoung = this.#rows.next - chunk.row <= RESERVE_AGE_ROWS;
      if (chunk.row < oldest.row && !(isYoung && sizeOf(chunks) <= reserved)) oldest = chunk;
    }
    return oldest.database;
  }

  #largestDatabase(): number {
    let [largest, most] = [0, 0];
    for (const [db, chunks] of this.#chunks) {
      const size = sizeOf(chunks);
      // The order of the map differs between replicas.
      if (size > most || (size === most && db < largest)) [largest, most] = [db, size];
    }
    return largest;
  }

  #dropFirstChunk(db: number): void {
    const chunks = this.#chunks.get(db) as DeletionChunk[];
    if (chunks.length === 1) this.#open(db, endOf(chunks));
    this.#discard(chunks.shift() as DeletionChunk);
  }

  #discard(chunk: DeletionChunk): void {
    this.#size -= chunk.marks.length;
    this.#dirty.delete(chunk);
    if (chunk.storedMark !== NOT_STORED) this.#rows.remove(chunk.row, chunk.storedMark);
  }

  /** Marks every row as changed. */
  touchAll(): void {
    for (const chunk of this.all) this.#dirty.add(chunk);
  }

  takeChanged(): DeletionsRow[] {
    const changed = [...this.#dirty].map((chunk): DeletionsRow => {
      const { row, database, first, marks, storedMark } = chunk;
      chunk.storedMark = markOfChunk(chunk);
      this.#rows.store(storedMark, chunk.storedMark);
      return { kind: "deletions", row, database, first, marks: marks.map(encodeMark).join("") };
    });
    this.#dirty.clear();
    return changed;
  }

  /** Restores a checkpoint row. Returns false if it does not continue the earlier rows of its database. */
  restoreRow({ row, database, first, marks }: DeletionsRow): boolean {
    if (marks.length % MARK_BYTES !== 0 || marks.length > CHUNK_MARKS * MARK_BYTES) return false;
    if (this.#chunks.has(database) && first !== this.endOf(database)) return false;
    const chunk = { row, database, first, marks: decodeMarks(marks), storedMark: NOT_STORED };
    chunk.storedMark = markOfChunk(chunk);
    this.#rows.store(NOT_STORED, chunk.storedMark);
    this.#append(chunk);
    return true;
  }
}

export function digestDeletions(digest: Digest, chunk: DeletionChunk): void {
  for (const number of [chunk.row, chunk.database, chunk.first, ...chunk.marks])
    digest.addNumber(number);
}

function endOf(chunks: readonly DeletionChunk[]): number {
  const last = chunks.at(-1);
  return last === undefined ? 0 : last.first + last.marks.length;
}

function sizeOf(chunks: readonly DeletionChunk[]): number {
  return endOf(chunks) - (chunks[0]?.first ?? 0);
}

function markOfChunk({ row, first, marks }: DeletionChunk): number {
  return markOf({ row, tokenCounter: first + marks.length, deadlineMs: 0, writtenMs: 0 });
}
