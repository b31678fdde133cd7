/**
 * The state file: an append-only sequence of transactions, which is periodically merged to limit its size.
 *
 * ```
 * file = magic "PAXSTATE"  version:u32 (1)  seed:u32  check:u32  zeros up to 32 bytes  frame …  zeros
 * ```
 *
 * Each frame is one transaction (`state-transaction.ts`), and its rows override older rows with the same ID.
 * Sequence numbers increase by one per frame. As in a log segment (`log-segment.ts`), only the last frame can
 * be incomplete. The first frame is fsynced before the file gets its final name. The trailing zeros reserve
 * space in case the disk fills up.
 *
 * **Merge.** The live rows are written to a new file as its first frame, followed by the frames that were
 * appended in the meantime. After an fsync, the new file replaces the old one. Readers that have the old file
 * open can continue to use it.
 */
import {
  closeSync,
  fdatasyncSync,
  fstatSync,
  ftruncateSync,
  openSync,
  renameSync,
  rmSync,
  statfsSync,
  statSync,
} from "node:fs";
import { dirname } from "node:path";
import { ByteReader, ByteWriter } from "../base/encoding/bytes.ts";
import { crc32c } from "../base/encoding/crc32c.ts";
import { STATE_RUNS_MAX } from "../base/limits.ts";
import { DirectFile, isDirectUnsupported } from "./direct-reads.ts";
import { FOLDER_TABLE } from "./format.ts";
import { endOfBytes, isUnfinished } from "./log-segment.ts";
import { isFull, writeAll, writeThrough, writeZeros } from "./rewrite.ts";
import {
  isDamage,
  readBlock,
  readWhole,
  RowReader,
  StateDamage,
  type Block,
  type Source,
} from "./state-rows.ts";
import {
  BEGIN_MARK,
  FRAME_HEAD_BYTES,
  readFrame,
  readFrameHead,
  Transaction,
  type Frame,
  type FramePlace,
} from "./state-transaction.ts";

const MAGIC = Uint8Array.from("PAXSTATE", (letter) => letter.charCodeAt(0));
const VERSION = 1;
const FILE_HEAD_BYTES = 32;
const SECTOR_BYTES = 512;

/** The minimum output of one merge step. A step takes a few milliseconds, during which transactions wait. */
const STEP_BYTES = 256 * 1024;

/** The file must grow by this much before a merge is worth its fsyncs, even if the state is small. */
const MERGE_BYTES = 4 * 1024 * 1024;

/**
 * A merge starts when the file has doubled, or earlier by up to this fraction of the state. The file's random seed
 * selects the point, because all replicas write the same rows and would otherwise merge at the same moment.
 */
const MERGE_STAGGER = 0.2;

/** A merge writes at least this many bytes for each appended byte, however rarely its steps run. */
const MERGE_PACE = 4;

/** The space reserved after the last frame, in addition to the size of the largest frame so far. */
const SPARE_BYTES = 1024 * 1024;

/** The part of the reserved space that only startup may use. It allows about 200 starts on a full disk. */
const STARTS_BYTES = 64 * 1024;

/** An incomplete transaction is never larger than this. */
const UNFINISHED_BYTES_MAX = 1024 * 1024 * 1024;

interface Amount {
  readonly rows: number;
  readonly bytes: number;
}

/** The average row size from which a block counts as having large rows. */
const LARGE_ROW_BYTES = 1024;

const NOTHING: Amount = { rows: 0, bytes: 0 };

/** The parts of a damaged file that a merge must not read. */
export interface Salvage {
  /** The blocks of these tables before the offset `before` are left out. */
  readonly tables: ReadonlySet<number>;
  readonly before: number;
}

export interface Finding extends Salvage {
  /** The first damage that was found. */
  readonly reason: string;
}

export class StateFile {
  /** The sorted runs of each table, oldest first. */
  readonly #tables = new Map<number, Block[][]>();
  readonly #file: number;
  readonly #scratch = new ByteWriter();
  #path: string;
  #seed = 0;
  /** The offsets of the last frame and of the next one. */
  #lastFrame = FILE_HEAD_BYTES;
  #end = FILE_HEAD_BYTES;
  #sequence = 0;
  /** An incomplete transaction may have left bytes up to this offset. */
  #unfinishedThrough = 0;
  #largestFrame = 0;
  /** The file size below which no background merge starts. */
  #mergeFrom = 0;
  /**
   * The largest state that the file is known to have held. Like the result of a merge, it must be outweighed before the
   * next merge. Otherwise the first few deletions after a bulk load would rewrite a file with almost no obsolete rows.
   * Large rows are not included, because deleting a few of them does justify a merge.
   */
  #grown = NOTHING;

  private constructor(path: string, flags: string) {
    this.#path = path;
    this.#file = openSync(path, flags, 0o600);
  }

  /** Creates a state file with one transaction, overwriting any file at `path`. */
  static create(path: string, seed: number, fill: (transaction: Transaction) => void): StateFile {
    return StateFile.#opened(path, "w+", (state) => {
      state.#writeHead(seed);
      state.append(fill);
    });
  }

  /**
   * Opens a state file and reads its catalogues. Throws {@link StateDamage} if written data is missing. If `through` is
   * given, it must be the sequence number of a durable transaction, and later transactions are ignored.
   */
  static open(path: string, through: number | null = null): StateFile {
    return StateFile.#opened(path, "r+", (state) => {
      state.#read(through);
    });
  }

  /** Like {@link open}, for a caller that only reads and may lack write permission. */
  static openReadOnly(path: string): StateFile {
    return StateFile.#opened(path, "r", (state) => {
      state.#read(null);
    });
  }

  static #opened(path: string, flags: string, prepare: (state: StateFile) => void): StateFile {
    const state = new StateFile(path, flags);
    try {
      prepare(state);
      return state;
    } catch (thrown) {
      state.close();
      throw thrown;
    }
  }

  /** The sequence number of the last transaction. */
  get sequence(): number {
    return this.#sequence;
  }

  /** The number and size of the rows in all tables, including replaced and deleted rows. */
  get written(): Amount {
    return this.#amount(Infinity);
  }

  /** True when a table may have rows. */
  has(table: number): boolean {
    return this.#tables.has(table);
  }

  /** True if the table still has rows that were written before the offset `before`. */
  hasRowsBefore(table: number, before: number): boolean {
    return (this.#tables.get(table)?.[0]?.[0]?.position ?? before) < before;
  }

  /** Returns a reader of the table's current rows. Later transactions do not affect it. */
  rows(
    table: number,
    options?: { readonly reusesBuffers: boolean; readonly salvage?: Salvage },
  ): RowReader {
    return new RowReader(this.#file, this.#runsOf(table, options?.salvage), options);
  }

  #runsOf(table: number, salvage?: Salvage): Block[][] {
    const from = salvage?.tables.has(table) === true ? salvage.before : 0;
    return (this.#tables.get(table) ?? [])
      .map((run) => run.filter(({ position }) => position >= from))
      .filter((run) => run.length > 0);
  }

  /**
   * Reads everything that a start would read, and yields the size of each part. Transactions may be appended between two
   * parts. Returns null if the file is intact.
   */
  *verify(direct: DirectFile | null = null): Generator<number, Finding | null, void> {
    let reason = "";
    const tables = new Set<number>();
    for (const table of [null, ...this.#tables.keys()]) {
      try {
        yield* table === null ? this.#verifyFrames(direct) : this.#verifyRows(table, direct);
      } catch (thrown) {
        if (!isDamage(thrown)) throw thrown;
        reason ||= thrown.message;
        if (table !== null) tables.add(table);
      }
    }
    return reason === "" ? null : { reason, tables, before: this.#end };
  }

  /** Like {@link verify}, but bypasses the page cache if possible. A caller that stops early must call `return`. */
  *verifyDisk(): Generator<number, Finding | null, void> {
    if (this.#isUnlinked) return yield* this.verify();
    let direct: DirectFile | null = null;
    try {
      direct = new DirectFile(this.#path);
      const parts = this.verify(direct);
      for (;;) {
        const before = direct.bytesRead;
        const part = parts.next();
        if (part.done === true) return part.value;
        yield direct.bytesRead - before;
      }
    } catch (thrown) {
      if (!isDirectUnsupported(thrown)) throw thrown;
      return yield* this.verify();
    } finally {
      direct?.close();
    }
  }

  get #isUnlinked(): boolean {
    return statSync(this.#path, { throwIfNoEntry: false })?.ino !== fstatSync(this.#file).ino;
  }

  *#verifyFrames(direct: DirectFile | null): Generator<number, void, void> {
    if (this.#isUnlinked) throw new StateDamage("it was deleted or replaced");
    const file = direct ?? this.#file;
    const { size } = fstatSync(this.#file);
    this.#readSeed(size, file);
    for (let start = FILE_HEAD_BYTES, end = this.#end; start < end;) {
      const frame = readFrame({ ...this.#placeAt(start), file }, size);
      if (frame === null) throw new StateDamage(`the transaction at byte ${start} is damaged`);
      start = frame.end;
      yield 2 * SECTOR_BYTES;
    }
    for (let start = 0; ; start += STEP_BYTES) {
      start = Math.max(start, this.#end, this.#unfinishedThrough);
      if (start >= size) return;
      direct?.discardReadAhead();
      const bytes = readWhole(file, start, Math.min(STEP_BYTES, size - start));
      if (endOfBytes(bytes) > 0)
        throw new StateDamage(`the free space after byte ${start} is damaged`);
      yield bytes.length;
    }
  }

  *#verifyRows(table: number, direct: DirectFile | null): Generator<number, void, void> {
    direct?.discardReadAhead();
    let buffer = new Uint8Array(0);
    for (const block of this.#runsOf(table).flat()) {
      if (buffer.length < block.bytes) buffer = new Uint8Array(block.bytes);
      yield readBlock(direct ?? this.#file, block, buffer).length;
    }
  }

  /** Returns the directory's metadata, by row ID. */
  values(): ReadonlyMap<number, Uint8Array> {
    const values = new Map<number, Uint8Array>();
    this.visit(FOLDER_TABLE, (row, bytes) => values.set(row, bytes));
    return values;
  }

  /** Visits the rows of a table by ascending id. */
  visit(table: number, visit: (row: number, bytes: Uint8Array) => void): void {
    const rows = this.rows(table);
    for (let row = rows.next(); row !== null; row = rows.next()) {
      visit(row.row, row.bytes.subarray(row.start, row.end));
    }
  }

  /** Appends and fsyncs a transaction. If this throws, nothing has changed and the caller may retry. */
  append(fill: (transaction: Transaction) => void): void {
    this.#append(fill, STARTS_BYTES);
  }

  /** Like {@link append}, but may use the space reserved for startup, so it succeeds on a full disk. */
  appendStart(fill: (transaction: Transaction) => void): void {
    this.#append(fill, 0);
  }

  #append(fill: (transaction: Transaction) => void, roomBytes: number): void {
    const file = this.#file;
    if (this.#unfinishedThrough > this.#end) {
      writeZeros(file, this.#end, this.#unfinishedThrough);
      fdatasyncSync(file);
    }
    const { size } = fstatSync(file);
    const transaction = new Transaction(this.#placeAt(this.#end), this.#scratch);
    try {
      fill(transaction);
      const frame = transaction.finish(this.#sequence + 1);
      // The first frame may contain the whole state, so its size must not determine the reserved space.
      if (this.#sequence > 0) this.#keepRoom(frame.end, roomBytes);
      fdatasyncSync(file);
      this.#take(frame);
      this.#unfinishedThrough = 0;
    } catch (thrown) {
      this.#unfinishedThrough = size;
      ftruncateSync(file, size);
      throw thrown;
    }
  }

  /**
   * Rewrites and fsyncs the last transaction, which may exist only in the page cache (see `rewrite.ts`). Call it before
   * appending, because readers assume that every transaction except the last is complete.
   */
  rewriteLast(): void {
    // The first frame was fsynced before the file got its final name, and may be very large.
    if (this.#lastFrame === FILE_HEAD_BYTES) return;
    const bytes = readWhole(this.#file, this.#lastFrame, this.#end - this.#lastFrame);
    writeThrough(this.#file, (file) => {
      writeAll(file, bytes, this.#lastFrame);
    });
  }

  /**
   * Renames the fsynced file, replacing any file at `path`. The caller must fsync the directory before the next
   * transaction.
   */
  rename(path: string): void {
    if (path === this.#path) return;
    renameSync(this.#path, path);
    this.#path = path;
  }

  close(): void {
    closeSync(this.#file);
  }

  /**
   * True if about half of the file is obsolete, or a table has so many runs that readers would need too much memory.
   */
  get isMergeDue(): boolean {
    if (this.#end < this.#mergeFrom) return false;
    if ([...this.#tables.values()].some((runs) => runs.length > STATE_RUNS_MAX)) return true;
    const oldest = this.#amount(1);
    const small = this.#liveMin(LARGE_ROW_BYTES);
    if (small.bytes > this.#grown.bytes) this.#grown = small;
    const { rows, bytes } = this.#grown.bytes > oldest.bytes ? this.#grown : oldest;
    if (this.#end < oldest.bytes + MERGE_BYTES) return false;
    const growth = 2 - (MERGE_STAGGER * this.#seed) / 2 ** 32;
    if (this.#end <= growth * bytes && this.written.rows <= growth * rows) return false;
    return this.#end > 2 * this.#liveMin().bytes;
  }

  /**
   * A lower bound on the live rows, which avoids merging a state that has only grown. A block whose IDs exceed all
   * earlier ones has only new rows. Each row of any other block replaces at most one row, which is no larger than the
   * largest block. Only blocks with an average row size up to `rowBytesMax` are counted.
   */
  #liveMin(rowBytesMax = Infinity): Amount {
    let [rows, bytes] = [0, 0];
    for (const runs of this.#tables.values()) {
      let [last, added, addedRows, ended, largest] = [-1, 0, 0, 0, 0];
      for (const run of runs) {
        for (const block of run) {
          if (block.first <= last) ended += block.rows;
          else if (block.bytes <= block.rows * rowBytesMax) {
            added += block.bytes;
            addedRows += block.rows;
          }
          last = Math.max(last, block.last);
          largest = Math.max(largest, block.bytes);
        }
      }
      if (added <= ended * largest) continue;
      bytes += added - ended * largest;
      rows += Math.max(0, addedRows - ended);
    }
    return { rows, bytes };
  }

  /**
   * True if appending `bytes` would leave too little disk space for a merge. The disk could then fill up with obsolete
   * rows.
   */
  isMergeUrgent(bytes: number): boolean {
    const growth = this.#end + bytes + STARTS_BYTES - fstatSync(this.#file).size;
    const oldest = this.#amount(1).bytes;
    if (growth <= 0 || this.#end <= oldest + MERGE_BYTES) return false;
    // Once the newer runs outweigh the oldest, the oldest no longer predict the merged size, so assume that all rows
    // are live.
    const needed = this.#end > 2 * oldest ? this.written.bytes : oldest;
    return this.#free < needed + MERGE_BYTES + growth;
  }

  get #free(): number {
    const { bavail, bsize } = statfsSync(dirname(this.#path));
    return bavail * bsize;
  }

  /** Sums the oldest `count` runs of each table. With a count of 1, this estimates the size after a merge. */
  #amount(count: number): Amount {
    let [rows, bytes] = [0, 0];
    for (const runs of this.#tables.values()) {
      for (const run of runs.slice(0, count)) {
        for (const block of run) {
          rows += block.rows;
          bytes += block.bytes;
        }
      }
    }
    return { rows, bytes };
  }

  /**
   * Merges the runs of each table in steps, between which transactions may be appended. At the end, a new file has
   * replaced this one: the caller must close this file, fsync the directory and open the new file. If a step throws,
   * nothing has changed.
   *
   * A repair passes `salvage`, and the directory's current metadata, which replaces the stored one.
   */
  *merge(
    salvage?: Salvage,
    values: ReadonlyMap<number, Uint8Array> | null = null,
  ): Generator<void, void, void> {
    if (this.#free < Math.max(this.#amount(1).bytes, this.#liveMin().bytes) + MERGE_BYTES) {
      const message = "ENOSPC: no space left on device to compact the state file";
      throw Object.assign(new Error(message), { code: "ENOSPC" });
    }
    // If the merge fails because of damage, do not retry it immediately.
    this.#mergeFrom = this.#end + MERGE_BYTES;
    const path = `${this.#path}.new`;
    const next = new StateFile(path, "w+");
    try {
      next.#writeHead(this.#seed);
      const sequence = this.#sequence;
      let copied = this.#end;
      const tables = [...this.#tables.keys()]
        .filter((table) => table !== FOLDER_TABLE || values === null)
        .map((table) => ({ table, runs: this.#runsOf(table, salvage) }));
      const transaction = new Transaction(next.#placeAt(FILE_HEAD_BYTES), next.#scratch);
      for (const [row, bytes] of [...(values ?? [])].sort(([a], [b]) => a - b))
        transaction.value(row, bytes);
      let flushed = 0;
      for (const { table, runs } of tables) {
        const rows = new RowReader(this.#file, runs, { reusesBuffers: true });
        for (let row = rows.next(); row !== null; row = rows.next()) {
          const block = rows.takeBlock();
          if (block === null) transaction.row(table, row);
          else transaction.block(table, { ...block, bytes: row.bytes }, block.check);
          // The merge must outpace new transactions, which take disk space and have to be copied at the end.
          const least = Math.max(flushed + STEP_BYTES, MERGE_PACE * (this.#end - copied));
          if (transaction.written < least) continue;
          flushed = transaction.written;
          fdatasyncSync(next.#file);
          yield;
        }
      }
      let { end } = transaction.finish(sequence);
      // Each step leaves less to copy than the previous one, however much was appended in between.
      for (let left = this.#end - copied; copied < this.#end;) {
        const bytes = readWhole(this.#file, copied, Math.min(STEP_BYTES, this.#end - copied));
        writeAll(next.#file, bytes, end);
        copied += bytes.length;
        end += bytes.length;
        if (copied === this.#end || this.#end - copied > left - STEP_BYTES) continue;
        left = this.#end - copied;
        fdatasyncSync(next.#file);
        yield;
      }
      writeZeros(next.#file, end, end + STARTS_BYTES);
      fdatasyncSync(next.#file);
      // Nothing may fail after the rename, or the caller would keep appending to the unlinked file.
      next.rename(this.#path);
    } catch (thrown) {
      if (isFull(thrown)) this.#mergeFrom = 0;
      throw thrown;
    } finally {
      if (next.#path === path) rmSync(path, { force: true });
      next.close();
    }
  }

  #writeHead(seed: number): void {
    const head = new ByteWriter(FILE_HEAD_BYTES);
    head.bytes(MAGIC);
    head.u32(VERSION);
    head.u32(seed);
    head.check(0);
    writeAll(this.#file, head.written(), 0);
    this.#seed = seed;
  }

  #placeAt(start: number): FramePlace {
    return { file: this.#file, seed: this.#seed, start };
  }

  /** Verifies the file's header, and returns its seed. */
  #readSeed(size: number, file: Source = this.#file): number {
    const head = readWhole(file, 0, Math.min(size, FILE_HEAD_BYTES));
    const reader = new ByteReader(head.subarray(MAGIC.length));
    const version = reader.u32();
    const seed = reader.u32();
    const isHead = reader.u32() === crc32c(head, 0, MAGIC.length + 8) && version === VERSION;
    if (!isHead || MAGIC.some((byte, at) => head[at] !== byte)) {
      throw new StateDamage("its header is damaged");
    }
    return seed;
  }

  #read(through: number | null): void {
    const { size } = fstatSync(this.#file);
    this.#seed = this.#readSeed(size);
    while (through === null || this.#sequence < through) {
      const frame = readFrame(this.#placeAt(this.#end), size);
      if (frame === null || (this.#sequence > 0 && frame.sequence !== this.#sequence + 1)) break;
      // The first frame is known to be fsynced, and so is any frame that is followed by another.
      const isFlushed = this.#sequence === 0 || readFrameHead(this.#placeAt(frame.end)) !== null;
      if (through === null && !isFlushed && !this.#isWhole(frame)) break;
      this.#take(frame);
    }
    if (this.#sequence < (through ?? 1)) {
      throw new StateDamage(`it ends with transaction ${this.#sequence}`);
    }
    this.#unfinishedThrough = size;
    if (through === null) this.#checkRest(size);
  }

  /** Throws unless the last frame is followed only by zeros or a torn write. */
  #checkRest(size: number): void {
    const damage = new StateDamage(`the transaction at byte ${this.#end} is damaged`);
    if (size - this.#end > UNFINISHED_BYTES_MAX) throw damage;
    const sector = this.#end - (this.#end % SECTOR_BYTES);
    const bytes = readWhole(this.#file, sector, Math.max(0, size - sector));
    const end = endOfBytes(bytes);
    const position = this.#end - sector;
    const frameEnd = (at: number): number | null => {
      const head = bytes[at] === BEGIN_MARK ? readFrameHead(this.#placeAt(sector + at)) : null;
      return head === null ? null : head.end - sector;
    };
    const due = { position, headEnd: position + FRAME_HEAD_BYTES, frameEnd };
    if (end > position && !isUnfinished(bytes, due, end)) throw damage;
    this.#unfinishedThrough = sector + end;
  }

  #isWhole({ blocks }: Frame): boolean {
    return blocks.every(
      ({ position, bytes, check }) => crc32c(readWhole(this.#file, position, bytes)) === check,
    );
  }

  #take({ blocks, sequence, end }: Frame): void {
    for (const block of blocks) {
      const runs = block.rows === 0 ? [] : (this.#tables.get(block.table) ?? []);
      if (block.rows === 0 && this.has(block.table)) this.#grown = NOTHING;
      const run = runs.at(-1);
      // New rows have higher IDs than all earlier rows, so they extend the newest run instead of starting another.
      if ((run?.at(-1)?.last ?? Infinity) < block.first) run?.push(block);
      else if (block.rows > 0) runs.push([block]);
      if (runs.length > 0) this.#tables.set(block.table, runs);
      else this.#tables.delete(block.table);
    }
    this.#sequence = sequence;
    this.#lastFrame = this.#end;
    this.#end = end;
  }

  /** Reserves disk space by writing zeros after `end`: at least `leastBytes`, and more if the disk has room. */
  #keepRoom(end: number, leastBytes: number): void {
    this.#largestFrame = Math.max(this.#largestFrame, end - this.#end);
    const spare = this.#largestFrame + SPARE_BYTES;
    writeZeros(this.#file, Math.max(end, fstatSync(this.#file).size), end + leastBytes);
    const size = fstatSync(this.#file).size;
    if (size >= end + spare || this.isMergeUrgent(end + 2 * spare - this.#end)) return;
    try {
      writeZeros(this.#file, size, end + 2 * spare);
    } catch (thrown) {
      if (!isFull(thrown)) throw thrown;
      ftruncateSync(this.#file, size);
    }
  }
}
