/**
 * Reads one table of the state file in ID order, by merging its sorted runs. Later runs override earlier
 * ones.
 *
 * Only one block per run is in memory at a time, regardless of the size of the state.
 */
import { readSync } from "node:fs";
import { crc32c } from "../base/encoding/crc32c.ts";
import { BLOCK_BYTES } from "../wire/row-blocks.ts";
import type { DirectFile } from "./direct-reads.ts";

/** A file's contents are corrupt or truncated. */
export class StateDamage extends Error {}

/** True if `thrown` shows that stored bytes are wrong or unreadable, and not that a resource is short. */
export function isDamage(thrown: unknown): thrown is Error {
  return thrown instanceof StateDamage || (thrown as NodeJS.ErrnoException | null)?.code === "EIO";
}

/** Rows of one table that are stored contiguously, in ID order. */
export interface Block {
  readonly table: number;
  readonly first: number;
  readonly last: number;
  /** The number of rows, including deletion markers. */
  readonly rows: number;
  readonly position: number;
  readonly bytes: number;
  readonly check: number;
}

/** Blocks in ID order, whose ID ranges do not overlap. */
export type Run = readonly Block[];

/** A file descriptor, or a file that is read without the page cache. */
export type Source = number | DirectFile;

/** Reads up to `bytes.length` bytes, and returns the count. */
export function readSome(file: Source, bytes: Uint8Array, position: number): number {
  return typeof file === "number"
    ? readSync(file, bytes, 0, bytes.length, position)
    : file.read(bytes, position);
}

/** Reads exactly `length` bytes. Throws {@link StateDamage} if the file is too short. */
export function readWhole(file: Source, position: number, length: number): Uint8Array {
  return readInto(new Uint8Array(length), file, position);
}

function readInto(bytes: Uint8Array, file: Source, position: number): Uint8Array {
  const { length } = bytes;
  for (let read = 0; read < length;) {
    const count = readSome(file, bytes.subarray(read), position + read);
    if (count === 0) throw new StateDamage(`it ends before byte ${position + length}`);
    read += count;
  }
  return bytes;
}

/** Reads a block into the start of `buffer`, and verifies its checksum. */
export function readBlock(file: Source, block: Block, buffer: Uint8Array): Uint8Array {
  const { position, check } = block;
  const bytes = readInto(buffer.subarray(0, block.bytes), file, position);
  if (crc32c(bytes) === check) return bytes;
  throw new StateDamage(`the rows from byte ${position} on are damaged`);
}

/** A row, as the range of `bytes` from `start` to `end`. An empty range marks a deleted row. */
export interface RowPlace {
  readonly row: number;
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
}

/** Blocks differ in size by about one row, so a little extra room lets one buffer hold all blocks of a run. */
const BLOCK_SLACK_BYTES = 1024;

class RunReader implements RowPlace {
  row = 0;
  bytes: Uint8Array = new Uint8Array(0);
  start = 0;
  end = 0;
  block: Block | null = null;
  readonly #file: number;
  readonly #blocks: Iterator<Block>;
  /** The run's index. A newer run has a higher index. */
  readonly #age: number;
  /** Holds each block in turn; null if each block gets a new buffer. */
  #buffer: Uint8Array | null;

  constructor(file: number, run: Run, age: number, reusesBuffer: boolean) {
    this.#buffer = reusesBuffer ? this.bytes : null;
    this.#file = file;
    this.#blocks = run.values();
    this.#age = age;
  }

  /** Advances to the next row. Returns false at the end of the run. */
  next(): boolean {
    if (this.end === this.bytes.length) {
      const { value: block, done } = this.#blocks.next();
      if (done === true) return false;
      this.bytes = readBlock(this.#file, block, this.#bufferFor(block));
      this.block = block;
      this.end = 0;
      this.row = block.first;
    }
    this.row += this.#varint();
    const length = this.#varint();
    this.start = this.end;
    this.end += length;
    if (this.end <= this.bytes.length) return true;
    throw new StateDamage(`a row from byte ${this.block?.position ?? 0} on exceeds its block`);
  }

  /** Advances to the block's last row. If that would pass a deleted row, stays in place and returns false. */
  skipBlock(): boolean {
    const { row, start, end } = this;
    while (this.end < this.bytes.length && this.end > this.start) this.next();
    if (this.end > this.start) return true;
    [this.row, this.start, this.end] = [row, start, end];
    return false;
  }

  isBefore(other: RunReader): boolean {
    return this.row < other.row || (this.row === other.row && this.#age > other.#age);
  }

  #bufferFor({ bytes }: Block): Uint8Array {
    if (this.#buffer === null) return new Uint8Array(bytes);
    if (this.#buffer.length < bytes) this.#buffer = new Uint8Array(bytes + BLOCK_SLACK_BYTES);
    return this.#buffer;
  }

  /** Reads a varint from verified bytes. Creating a `ByteReader` would cost more than reading the row. */
  #varint(): number {
    let byte = this.bytes[this.end++] as number;
    let value = byte & 0x7f;
    for (let scale = 128; byte >= 0x80; scale *= 128) {
      byte = this.bytes[this.end++] as number;
      value += (byte & 0x7f) * scale;
    }
    return value;
  }
}

/** Reads the rows of a table. */
export class RowReader {
  /** A min-heap, ordered by each run's current row ID. For equal IDs, the newest run comes first. */
  readonly #runs: RunReader[];
  #last = -1;

  /**
   * With `reusesBuffers`, a row's bytes are valid only until the next call of {@link next}. Without it, reading many
   * runs leaves long-lived buffers that only a full garbage collection frees.
   */
  constructor(file: number, runs: readonly Run[], { reusesBuffers = false } = {}) {
    this.#runs = runs.map((run, age) => new RunReader(file, run, age, reusesBuffers));
    for (const run of this.#runs) run.next();
    // A sorted array is a valid heap.
    this.#runs.sort((a, b) => (a.isBefore(b) ? -1 : 1));
  }

  /** Returns the next row, or null at the end. The result is valid until the next call. */
  next(): RowPlace | null {
    for (;;) {
      const first = this.#runs[0];
      if (first === undefined) return null;
      if (first.row !== this.#last) {
        this.#last = first.row;
        if (first.end > first.start) return first;
      }
      const moved = first.next() ? first : this.#runs.pop();
      if (moved !== undefined && this.#runs.length > 0) this.#sink(moved);
    }
  }

  /**
   * If the row just returned starts a large block whose rows are all live, skips that block and returns it. Otherwise
   * returns null. Locks tend to end in the order of their creation, so most blocks are entirely live or entirely
   * obsolete.
   */
  takeBlock(): Block | null {
    const runs = this.#runs;
    const [first, block] = [runs[0], runs[0]?.block];
    if (first === undefined || block?.first !== first.row || block.bytes < BLOCK_BYTES / 2)
      return null;
    const other = Math.min(runs[1]?.row ?? Infinity, runs[2]?.row ?? Infinity);
    if (other <= block.last || !first.skipBlock()) return null;
    this.#last = first.row;
    return block;
  }

  /** Replaces the root of the heap with `moved`, and sifts it down. */
  #sink(moved: RunReader): void {
    const runs = this.#runs;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      let next = runs[child];
      const right = runs[child + 1];
      if (next !== undefined && right?.isBefore(next) === true) [next, child] = [right, child + 1];
      if (next === undefined || !next.isBefore(moved)) break;
      runs[at] = next;
      at = child;
    }
    runs[at] = moved;
  }
}
