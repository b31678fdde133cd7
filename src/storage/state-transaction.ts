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
import { readSync } from "node:fs";
import type { ByteWriter } from "../base/bytes.ts";
import { ByteReader } from "../base/bytes.ts";
import { crc32c } from "../base/crc32c.ts";
import { BLOCK_BYTES, type RowBlock } from "../wire/row-blocks.ts";
import { FOLDER_TABLE } from "./format.ts";
import { writeAll } from "./rewrite.ts";
import { readWhole, type Block, type RowPlace } from "./state-rows.ts";

export const BEGIN_MARK = 0xd7;
export const FRAME_HEAD_BYTES = 21;
const END_MARK = 0xa5;
const FRAME_END_BYTES = 9;
const CHECK_BYTES = 4;

/** Bytes written by one call. */
const WRITE_BYTES = 256 * 1024;

export interface Frame {
  readonly sequence: number;
  readonly blocks: readonly Block[];
  /** Where the next one begins. */
  readonly end: number;
}

/** Where a frame begins. */
export interface FramePlace {
  readonly file: number;
  readonly seed: number;
  readonly start: number;
}

/** A transaction on its way into the file. */
export class Transaction {
  readonly #place: FramePlace;
  readonly #bytes: ByteWriter;
  readonly #blocks: Block[] = [];
  /** Where the buffer goes. */
  #position: number;
  /** Where in it the block begins that is being filled. */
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

  /** Behind all that was written to the file. */
  get written(): number {
    return this.#position;
  }

  /** Removes all rows that a table has so far. */
  clear(table: number): void {
    this.block(table, { first: 0, last: 0, rows: 0, bytes: new Uint8Array(0) });
  }

  /** Puts or removes the rows of a block; `check` is that of its bytes, where it is known. */
  block(table: number, { first, last, rows, bytes }: RowBlock, check?: number): void {
    this.#beginBlock(table, first);
    this.#bytes.bytes(bytes);
    this.#last = last;
    this.#rows = rows;
    this.#addBlock(check);
  }

  /** Puts a value of the folder, by ascending row. */
  value(row: number, bytes: Uint8Array): void {
    this.row(FOLDER_TABLE, { row, bytes, start: 0, end: bytes.length });
  }

  /** Puts or removes a row. Those of a table come one after the other, by ascending id. */
  row(table: number, { row, bytes, start, end }: RowPlace): void {
    const isFull = this.#bytes.length - this.#start >= BLOCK_BYTES;
    if (this.#rows === 0 || this.#table !== table || isFull) this.#beginBlock(table, row);
    this.#bytes.varint(row - this.#last);
    this.#bytes.varint(end - start);
    this.#bytes.range(bytes, start, end);
    this.#last = row;
    this.#rows += 1;
  }

  /** Writes what is left, and the head last. */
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

/** Sequence and end of the frame that begins at a place, by its head; null when there is none. */
export function readFrameHead({ file, seed, start }: FramePlace): Omit<Frame, "blocks"> | null {
  const head = new Uint8Array(FRAME_HEAD_BYTES);
  readSync(file, head, 0, FRAME_HEAD_BYTES, start);
  const reader = new ByteReader(head);
  const mark = reader.u8();
  const end = start + FRAME_HEAD_BYTES + reader.ordered();
  const sequence = reader.ordered();
  const check = crc32c(head, 0, FRAME_HEAD_BYTES - CHECK_BYTES, seed);
  return mark === BEGIN_MARK && reader.u32() === check && reader.finished()
    ? { sequence, end }
    : null;
}

/** The frame at a place, or null when its head or its catalogue is not whole. */
export function readFrame(place: FramePlace, size: number): Frame | null {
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
  }
  return reader.failed() ? null : { ...head, blocks };
}
