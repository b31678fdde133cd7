/**
 * Encodes state rows in blocks, which are later copied to the state file without decoding.
 *
 * ```
 * block = (row - the one before:varint  size:varint  bytes) …       by ascending id; size 0: the row is removed
 * ```
 *
 * Blocks avoid one buffer per row. Those buffers would use more memory than the locks themselves, and would
 * live long enough to need a full garbage collection.
 */
import { ByteReader, ByteWriter } from "../base/encoding/bytes.ts";
import type { RowWrite, StoredRow } from "../base/ports.ts";

/** The target size of a block. The rows of a block are read and verified together. */
export const BLOCK_BYTES = 16 * 1024;

/** Blocks share buffers. Every buffer except the last has at least this size. */
const BUFFER_BYTES = 256 * 1024;

/** A row size below this value is encoded in one byte. */
const SHORT_ROW_BYTES = 128;

export interface RowBlock {
  readonly first: number;
  readonly last: number;
  /** The number of rows, including removed ones. */
  readonly rows: number;
  readonly bytes: Uint8Array;
}

/** Collects rows in any order. If two rows have the same ID, the later one wins. Supports repeated iteration. */
export class RowBlocks implements Iterable<RowWrite> {
  readonly #scratch: ByteWriter;
  readonly #blocks: RowBlock[];
  /** The blocks that are still in the scratch buffer, with their end offsets. */
  #unbuffered: (Omit<RowBlock, "bytes"> & { readonly end: number })[] = [];
  #first = 0;
  #last = 0;
  #rows = 0;
  /** The offset of the current row's bytes in the scratch buffer. */
  #start = 0;

  /** `scratch` is in use until {@link finish}. The new rows follow those of `earlier`. */
  constructor(scratch: ByteWriter, earlier?: RowBlocks) {
    this.#blocks = [...(earlier?.finish() ?? [])];
    this.#scratch = scratch;
    scratch.reset();
  }

  static of(rows: Iterable<RowWrite>, scratch: ByteWriter): RowBlocks {
    const blocks = new RowBlocks(scratch);
    for (const { row, bytes } of rows) {
      blocks.beginRow(row);
      if (bytes !== null) scratch.bytes(bytes);
      blocks.endRow();
    }
    return blocks;
  }

  /** Starts a row. The caller writes its bytes to the scratch buffer, then calls {@link endRow}. */
  beginRow(row: number): void {
    const blockBytes = this.#scratch.length - (this.#unbuffered.at(-1)?.end ?? 0);
    if (this.#scratch.length >= BUFFER_BYTES) this.finish();
    else if (row <= this.#last || blockBytes >= BLOCK_BYTES) this.endBlock();
    if (this.#rows === 0) this.#first = this.#last = row;
    this.#scratch.varint(row - this.#last);
    this.#scratch.u8(0);
    this.#start = this.#scratch.length;
    this.#last = row;
    this.#rows += 1;
  }

  endRow(): void {
    const scratch = this.#scratch;
    const size = scratch.length - this.#start;
    if (size < SHORT_ROW_BYTES) {
      scratch.buffer()[this.#start - 1] = size;
      return;
    }
    // The size needs several bytes: encode it after the row, then move it in front of the row.
    const end = scratch.length;
    scratch.varint(size);
    const sizeBytes = scratch.buffer().slice(end, scratch.length);
    scratch.buffer().copyWithin(this.#start - 1 + sizeBytes.length, this.#start, end);
    scratch.buffer().set(sizeBytes, this.#start - 1);
    scratch.cut(scratch.length - 1);
  }

  /** Closes the current block and returns all blocks. */
  finish(): readonly RowBlock[] {
    this.endBlock();
    if (this.#unbuffered.length === 0) return this.#blocks;
    const bytes = this.#scratch.take();
    let start = 0;
    for (const { first, last, rows, end } of this.#unbuffered) {
      this.#blocks.push({ first, last, rows, bytes: bytes.subarray(start, end) });
      start = end;
    }
    this.#unbuffered = [];
    this.#scratch.reset();
    return this.#blocks;
  }

  /** Closes the current block, so that the next row starts a new one. */
  endBlock(): void {
    if (this.#rows === 0) return;
    const end = this.#scratch.length;
    this.#unbuffered.push({ first: this.#first, last: this.#last, rows: this.#rows, end });
    this.#rows = 0;
  }

  /** Yields the rows. Their bytes are views into the blocks, not copies. */
  *[Symbol.iterator](): Generator<RowWrite> {
    yield* rowsOfBlocks(this.finish());
  }
}

/** Decodes blocks. The bytes are views. A malformed block ends with a row that has no valid checksum. */
export function* rowsOfBlocks(
  blocks: Iterable<Pick<RowBlock, "first" | "bytes">>,
): Generator<RowWrite> {
  for (const { first, bytes } of blocks) {
    const reader = new ByteReader(bytes);
    for (let row = first; reader.remaining > 0 && !reader.failed();) {
      row += reader.varint();
      const size = reader.varint();
      yield { row, bytes: size === 0 ? null : reader.bytes(size) };
    }
  }
}

/** Encodes rows, which must ascend by id, as one block whose first id counts from 0. The result is a view of `writer`. */
export function encodeBlock(rows: Iterable<StoredRow>, writer = new ByteWriter()): Uint8Array {
  writer.reset();
  let last = 0;
  for (const { row, bytes } of rows) {
    writer.varint(row - last);
    writer.varint(bytes.length);
    writer.bytes(bytes);
    last = row;
  }
  return writer.written();
}
