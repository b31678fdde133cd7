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
import type { NodeId } from "../../base/ids.ts";
import type { StoredReply } from "../replies/reply-content.ts";

/**
 * One method per value type. Each receives a field of the source and returns the value for the new
 * row.
 */
export interface RowFields {
  /** A non-negative integer. */
  varint(value: number): number;
  /** Any number, such as a timestamp. */
  number(value: number): number;
  text(value: string): string;
  /** A string that was added to the end of a released row. It is not stored if empty, so the older bytes stay valid. */
  lastText(value: string): string;
  texts(value: readonly string[]): readonly string[];
  /**
   * One of the given words, stored as its index. Add new words at the end, and never reorder them.
   */
  word<Word extends string>(words: readonly [Word, ...Word[]], value: Word): Word;
  /**
   * One bit (0 to 7) of the row's flag byte. It reads as false in rows written before the flag
   * existed.
   */
  flag(bit: number, value: boolean): boolean;
  db(value: number): number;
  node(value: NodeId): NodeId;
  /** A node id, or 0 for no node. */
  optionalNode(value: NodeId): NodeId;
  part<Part>(format: RowFormat<Part, Part>, value: Part): Part;
  optionalPart<Part>(format: RowFormat<Part, Part>, value: Part | null): Part | null;
  /** The replies must be in ascending order of sequence number, and none may be below `floor`. */
  replies(floor: number, value: readonly StoredReply[]): readonly StoredReply[];
}

export type RowFormat<Source, Row> = (fields: RowFields, from: Source | Row) => Row;

/**
 * Defines the format of a row that is built from a `Source`, a record that has the row's fields
 * under the same names.
 */
export function rowFormat<Source, Row>(
  describe: (fields: RowFields, from: Source) => Row,
): RowFormat<Source, Readonly<Row>> {
  return describe as RowFormat<Source, Readonly<Row>>;
}

/**
 * Turns a new row into one of another kind, with more fields. Do not spread the row instead: V8 would build a hidden class
 * for each result, which makes a checkpoint five times slower.
 */
export function extendRow<Row extends object, More extends { readonly kind: string }>(
  row: Row,
  more: More,
): Omit<Row, "kind"> & More {
  return Object.assign(row, more);
}

/** Copies each value unchanged. */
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
