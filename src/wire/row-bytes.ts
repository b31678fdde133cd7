/** Encodes and decodes the fields of a state row; see `machine/checkpoint/row-fields.ts`. */
import { assert } from "../base/assert.ts";
import { ByteReader, ByteWriter } from "../base/encoding/bytes.ts";
import type { NodeId } from "../base/ids.ts";
import type { StoredReply } from "../machine/replies/reply-content.ts";
import type { RowFields, RowFormat } from "../machine/checkpoint/row-fields.ts";
import {
  readDb,
  readFlag,
  readNode,
  readOptionalNode,
  readTexts,
  readWord,
  writeDb,
  writeFlag,
  writeNode,
  writeOptionalNode,
  writeTexts,
  writeWord,
} from "../base/encoding/fields.ts";
import { readReply, writeReply } from "./reply-codec.ts";

/** A stored reply has at least a sequence gap and a flag that says whether the reply was kept. */
const LEAST_REPLY_BYTES = 2;

/** Writes rows, one after the other. */
export class RowWriter extends ByteWriter implements RowFields {
  /** The offset of the current row's flags byte, or -1 until its first flag is written. */
  #flagsAt = -1;

  write<Row>(format: RowFormat<never, Row>, row: Row): void {
    this.#flagsAt = -1;
    format(this, row);
  }

  lastText(value: string): string {
    return value === "" ? value : this.text(value);
  }

  texts(value: readonly string[]): readonly string[] {
    writeTexts(this, value);
    return value;
  }

  word<Word extends string>(words: readonly Word[], value: Word): Word {
    writeWord<Word>(this, words, value);
    return value;
  }

  flag(bit: number, value: boolean): boolean {
    if (this.#flagsAt < 0) {
      this.#flagsAt = this.length;
      this.u8(0);
    }
    const bytes = this.buffer();
    if (value) bytes[this.#flagsAt] = (bytes[this.#flagsAt] ?? 0) | (1 << bit);
    return value;
  }

  db(value: number): number {
    writeDb(this, value);
    return value;
  }

  node(value: NodeId): NodeId {
    writeNode(this, value);
    return value;
  }

  optionalNode(value: NodeId): NodeId {
    writeOptionalNode(this, value);
    return value;
  }

  part<Part>(format: RowFormat<Part, Part>, value: Part): Part {
    return format(this, value);
  }

  optionalPart<Part>(format: RowFormat<Part, Part>, value: Part | null): Part | null {
    writeFlag(this, value !== null);
    return value === null ? null : format(this, value);
  }

  replies(floor: number, value: readonly StoredReply[]): readonly StoredReply[] {
    this.varint(value.length);
    let next = floor;
    for (const { sequence, reply } of value) {
      assert(sequence >= next, "answers are in order of sequence");
      this.varint(sequence - next);
      writeFlag(this, reply !== undefined);
      if (reply !== undefined) writeReply(this, reply);
      next = sequence + 1;
    }
    return value;
  }
}

/** A placeholder for the row argument of a format, whose values a {@link RowReader} ignores. */
const NOTHING = {} as never;

/** Reads one row. Malformed input marks the reader as failed, and the row is discarded. */
export class RowReader extends ByteReader implements RowFields {
  /** The flag bits that have not been consumed yet, or -1 until the first flag is read. */
  #flags = -1;

  /** Returns the row, or null if the input is malformed or has extra bytes or flags. */
  read<Row>(format: RowFormat<never, Row>): Row | null {
    const row = format(this, NOTHING);
    return this.finished() && this.#flags <= 0 ? row : null;
  }

  lastText(): string {
    if (this.remaining === 0) return "";
    const value = this.text();
    if (value === "") this.fail();
    return value;
  }

  texts(): readonly string[] {
    return readTexts(this);
  }

  word<Word extends string>(words: readonly [Word, ...Word[]]): Word {
    return readWord(this, words);
  }

  flag(bit: number): boolean {
    if (this.#flags < 0) this.#flags = this.u8();
    const isSet = (this.#flags & (1 << bit)) !== 0;
    this.#flags &= ~(1 << bit);
    return isSet;
  }

  db(): number {
    return readDb(this);
  }

  node(): NodeId {
    return readNode(this);
  }

  optionalNode(): NodeId {
    return readOptionalNode(this);
  }

  part<Part>(format: RowFormat<Part, Part>): Part {
    return format(this, NOTHING);
  }

  optionalPart<Part>(format: RowFormat<Part, Part>): Part | null {
    return readFlag(this) ? format(this, NOTHING) : null;
  }

  replies(floor: number): readonly StoredReply[] {
    const replies: StoredReply[] = [];
    let next = floor;
    for (let left = this.count(LEAST_REPLY_BYTES); left > 0 && !this.failed(); left--) {
      const sequence = next + this.varint();
      if (!Number.isSafeInteger(sequence)) this.fail();
      replies.push({ sequence, reply: readFlag(this) ? readReply(this) : undefined });
      next = sequence + 1;
    }
    return replies;
  }
}
