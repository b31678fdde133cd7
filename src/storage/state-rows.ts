/**
 * Reads one table of the state file in ID order, by merging its sorted runs. Later runs override earlier
 * ones.
 *
 * Only one block per run is in memory at a time, regardless of the size of the state.
 */
import { readSync } from "node:fs";
import { crc32c } from "../base/crc32c.ts";
import { BLOCK_BYTES } from "../wire/row-blocks.ts";

/** Bytes of a file that are not what was written there. */
export class StateDamage extends Error {}

/** Rows of one table that lie one behind the other, by ascending id. */
export interface Block {
  readonly table: number;
  readonly first: number;
  readonly last: number;
  /** How many there are, removed ones included. */
  readonly rows: number;
  readonly position: number;
  readonly bytes: number;
  readonly check: number;
}

/** Blocks by ascending id, none of which overlaps with another. */
export type Run = readonly Block[];

/** Reads bytes that must be there. */
export function readWhole(file: number, position: number, length: number): Uint8Array {
  return readInto(new Uint8Array(length), file, position);
}

function readInto(bytes: Uint8Array, file: number, position: number): Uint8Array {
  const { length } = bytes;
  for (let read = 0; read < length;) {
    const count = readSync(file, bytes, read, length - read, position + read);
    if (count === 0) throw new StateDamage(`it ends before byte ${position + length}`);
    read += count;
  }
  return bytes;
}

/** Reads a block into the start of `buffer`, and verifies its checksum. */
function readBlock(file: number, block: Block, buffer: Uint8Array): Uint8Array {
  const { position, check } = block;
  const bytes = readInto(buffer.subarray(0, block.bytes), file, position);
  if (crc32c(bytes) === check) return bytes;
  throw new StateDamage(`the rows from byte ${position} on are damaged`);
}

/** A row where it was read: `bytes` from `start` to `end`, or a removed one when that is nothing. */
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
  /** Its place among the runs: a higher one is newer. */
  readonly #age: number;
  /** Holds each block in turn; null if each block gets a new buffer. */
  #buffer: Uint8Array | null;

  constructor(file: number, run: Run, age: number, reusesBuffer: boolean) {
    this.#buffer = reusesBuffer ? this.bytes : null;
    this.#file = file;
    this.#blocks = run.values();
    this.#age = age;
  }

  /** Goes to the next row; false at the end. */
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
    return true;
  }

  /** Goes to the last row of the block, unless one up to there is removed. */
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

  /** As `ByteReader` has it, of bytes that were checked: a view for each row would cost more than the row. */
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
  /** A heap: the first one has the lowest row, and of several such the newest. */
  readonly #runs: RunReader[];
  #last = -1;

  /**
   * With `reusesBuffers`, a row's bytes are valid only until the next call of {@link next}. Without it, reading many
   * runs leaves long-lived buffers that only a full garbage collection frees.
   */
  constructor(file: number, runs: readonly Run[], { reusesBuffers = false } = {}) {
    this.#runs = runs.map((run, age) => new RunReader(file, run, age, reusesBuffers));
    for (const run of this.#runs) run.next();
    // Sorted is a heap, too.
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
   * The block that begins with the last row, which is passed over; null where it is small, or where not all of
   * its rows may count. Locks end much in the order in which they came, so most blocks are all live or all gone.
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

  /** Puts a run in the place of the first, and those before it above it. */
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
