/**
 * Encodes one transaction of the state file as a frame.
 *
 * ```
 * frame     = 0xd7:u8  length:ordered  sequence:ordered  check:u32  body (length bytes)
 * body      = block …  catalogue  size:u32 (of the catalogue)  check:u32 (of the catalogue)  0xa5:u8
 * block     = see `wire/row-blocks.ts`
 * catalogue = (table:varint  first:varint  last - first:varint  rows:varint  bytes:varint  check:u32) …
 * ```
 *
 * The catalogue lists the blocks in order. A catalogue entry with zero rows deletes all older rows of its
 * table. The header's checksum is seeded with the file's seed.
 */
import type { ByteWriter } from "../base/encoding/bytes.ts";
import { ByteReader } from "../base/encoding/bytes.ts";
import { crc32c } from "../base/encoding/crc32c.ts";
import { BLOCK_BYTES, type RowBlock } from "../wire/row-blocks.ts";
import { FOLDER_TABLE } from "./format.ts";
import { writeAll } from "./rewrite.ts";
import { readSome, readWhole, type Block, type RowPlace, type Source } from "./state-rows.ts";

export const BEGIN_MARK = 0xd7;
export const FRAME_HEAD_BYTES = 21;
const END_MARK = 0xa5;
const FRAME_END_BYTES = 9;
const CHECK_BYTES = 4;

/** The buffer is written to the file once it reaches this size. */
const WRITE_BYTES = 256 * 1024;

export interface Frame {
  readonly sequence: number;
  readonly blocks: readonly Block[];
  /** The offset of the next frame. */
  readonly end: number;
}

/** The location of a frame. */
export interface FramePlace<File extends Source = number> {
  readonly file: File;
  readonly seed: number;
  readonly start: number;
}

/** Writes one transaction to the state file. */
export class Transaction {
  readonly #place: FramePlace;
  readonly #bytes: ByteWriter;
  readonly #blocks: Block[] = [];
  /** The file offset at which the buffer will be written. */
  #position: number;
  /** The offset of the current block within the buffer. */
  #start = 0;
  #table = 0;
  #first = 0;
  #last = 0;
  #rows = 0;

  /** `scratch` is in use until {@link finish}. */
  constructor(place: FramePlace, scratch: ByteWriter) {
    this.#bytes = scratch;
    scratch.reset();
    this.#place = place;
    this.#position = place.start + FRAME_HEAD_BYTES;
  }

  /** The file offset up to which the transaction has been written. */
  get written(): number {
    return this.#position;
  }

  /** Removes all rows that a table has so far. */
  clear(table: number): void {
    this.block(table, { first: 0, last: 0, rows: 0, bytes: new Uint8Array(0) });
  }

  /** Adds an encoded block. Pass its checksum as `check` if it is already known. */
  block(table: number, { first, last, rows, bytes }: RowBlock, check?: number): void {
    this.#beginBlock(table, first);
    this.#bytes.bytes(bytes);
    this.#last = last;
    this.#rows = rows;
    this.#addBlock(check);
  }

  /** Adds a row of directory metadata. Rows must be added in ID order. */
  value(row: number, bytes: Uint8Array): void {
    this.row(FOLDER_TABLE, { row, bytes, start: 0, end: bytes.length });
  }

  /** Adds a row or a deletion marker. A table's rows must be added together, in ID order. */
  row(table: number, { row, bytes, start, end }: RowPlace): void {
    const isFull = this.#bytes.length - this.#start >= BLOCK_BYTES;
    if (this.#rows === 0 || this.#table !== table || isFull) this.#beginBlock(table, row);
    this.#bytes.varint(row - this.#last);
    this.#bytes.varint(end - start);
    this.#bytes.range(bytes, start, end);
    this.#last = row;
    this.#rows += 1;
  }

  /** Writes the remaining blocks and the catalogue, and then the frame header. */
  finish(sequence: number): Frame {
    if (this.#rows > 0) this.#addBlock();
    const bytes = this.#bytes;
    const catalogue = bytes.length;
    for (const { table, first, last, rows, bytes: length, check } of this.#blocks) {
      for (const number of [table, first, last - first, rows, length]) bytes.varint(number);
      bytes.u32(check);
    }
    const size = bytes.length - catalogue;
    const check = bytes.checksum(catalogue);
    bytes.u32(size);
    bytes.u32(check);
    bytes.u8(END_MARK);
    this.#write();
    const { file, seed, start } = this.#place;
    const end = this.#position;
    bytes.u8(BEGIN_MARK);
    bytes.ordered(end - start - FRAME_HEAD_BYTES);
    bytes.ordered(sequence);
    bytes.u32(crc32c(bytes.buffer(), 0, bytes.length, seed));
    writeAll(file, bytes.written(), start);
    return { sequence, blocks: this.#blocks, end };
  }

  #beginBlock(table: number, first: number): void {
    if (this.#rows > 0) this.#addBlock();
    if (this.#bytes.length >= WRITE_BYTES) this.#write();
    this.#start = this.#bytes.length;
    this.#table = table;
    this.#first = first;
    this.#last = first;
  }

  #addBlock(check = this.#bytes.checksum(this.#start)): void {
    const [table, first, last, rows] = [this.#table, this.#first, this.#last, this.#rows];
    const position = this.#position + this.#start;
    const bytes = this.#bytes.length - this.#start;
    this.#blocks.push({ table, first, last, rows, position, bytes, check });
    this.#rows = 0;
  }

  #write(): void {
    writeAll(this.#place.file, this.#bytes.written(), this.#position);
    this.#position += this.#bytes.length;
    this.#bytes.reset();
  }
}

/** Reads a frame's sequence number and end offset from its header. Returns null if there is no valid header. */
export function readFrameHead({
  file,
  seed,
  start,
}: FramePlace<Source>): Omit<Frame, "blocks"> | null {
  const head = new Uint8Array(FRAME_HEAD_BYTES);
  readSome(file, head, start);
  const reader = new ByteReader(head);
  const mark = reader.u8();
  const end = start + FRAME_HEAD_BYTES + reader.ordered();
  const sequence = reader.ordered();
  const check = crc32c(head, 0, FRAME_HEAD_BYTES - CHECK_BYTES, seed);
  return mark === BEGIN_MARK && reader.u32() === check && reader.finished()
    ? { sequence, end }
    : null;
}

/** Reads a frame's header and catalogue. Returns null if either is incomplete or damaged. */
export function readFrame(place: FramePlace<Source>, size: number): Frame | null {
  const head = readFrameHead(place);
  const body = place.start + FRAME_HEAD_BYTES;
  if (head === null || head.end > size || head.end < body + FRAME_END_BYTES) return null;
  const tail = new ByteReader(readWhole(place.file, head.end - FRAME_END_BYTES, FRAME_END_BYTES));
  const length = tail.u32();
  const check = tail.u32();
  const start = head.end - FRAME_END_BYTES - length;
  if (tail.u8() !== END_MARK || start < body) return null;
  const bytes = readWhole(place.file, start, length);
  if (crc32c(bytes) !== check) return null;
  const reader = new ByteReader(bytes);
  const blocks: Block[] = [];
  for (let position = body; reader.remaining > 0;) {
    const table = reader.varint();
    const first = reader.varint();
    const last = first + reader.varint();
    const rows = reader.varint();
    const count = reader.varint();
    blocks.push({ table, first, last, rows, position, bytes: count, check: reader.u32() });
    position += count;
    if (position > start) return null;
  }
  return reader.failed() ? null : { ...head, blocks };
}
