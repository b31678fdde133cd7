/**
 * Defines the fields of a stored row once, for copying, encoding, decoding and digests.
 *
 * A {@link RowFormat} lists each field with its type, in storage order:
 *
 * ```
 * rowFormat((fields, from: Session) => ({ …, boot: fields.varint(from.boot), endsMs: fields.number(from.endsMs) }))
 * ```
 *
 * The {@link RowFields} argument decides what happens to each value: {@link COPY} builds a row from a record,
 * and `wire/row-bytes.ts` encodes or decodes it. Formats are functions because a loop over a field table is
 * 1.5 times slower.
 */
import type { NodeId } from "../base/ids.ts";
import type { StoredReply } from "./reply-content.ts";

/** One method for each kind of value. It takes that of `from` and gives that of the new row. */
export interface RowFields {
  /** A whole number from 0 up. */
  varint(value: number): number;
  /** Any number, as times are. */
  number(value: number): number;
  text(value: string): string;
  /** A string that was added to the end of a released row. It is not stored if empty, so the older bytes stay valid. */
  lastText(value: string): string;
  texts(value: readonly string[]): readonly string[];
  /** A choice of words, as its place in the list: never change the order, append only. */
  word<Word extends string>(words: readonly [Word, ...Word[]], value: Word): Word;
  /** A bit, 0 to 7, of the one byte that the flags of a row share. It is false in a row that was written without it. */
  flag(bit: number, value: boolean): boolean;
  db(value: number): number;
  node(value: NodeId): NodeId;
  /** 0 where no node is known. */
  optionalNode(value: NodeId): NodeId;
  part<Part>(format: RowFormat<Part, Part>, value: Part): Part;
  optionalPart<Part>(format: RowFormat<Part, Part>, value: Part | null): Part | null;
  /** In ascending order of sequence, none below the floor. */
  replies(floor: number, value: readonly StoredReply[]): readonly StoredReply[];
}

export type RowFormat<Source, Row> = (fields: RowFields, from: Source | Row) => Row;

/** The format of a row that is made of a `Source`: a record with the same names for all that the row has. */
export function rowFormat<Source, Row>(
  describe: (fields: RowFields, from: Source) => Row,
): RowFormat<Source, Readonly<Row>> {
  return describe as RowFormat<Source, Readonly<Row>>;
}

/** Takes the values as they are. */
export const COPY: RowFields = {
  varint: (value) => value,
  number: (value) => value,
  text: (value) => value,
  lastText: (value) => value,
  texts: (value) => value,
  word: (_words, value) => value,
  flag: (_bit, value) => value,
  db: (value) => value,
  node: (value) => value,
  optionalNode: (value) => value,
  part: (_format, value) => value,
  optionalPart: (_format, value) => value,
  replies: (_floor, value) => value,
};
