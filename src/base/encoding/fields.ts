/** Encodings of small values that several codecs share. An out-of-range value marks the reader as failed. */
import { assert } from "../assert.ts";
import type { ByteReader, ByteWriter } from "./bytes.ts";
import type { NodeId } from "../ids.ts";
import { STATE_DATABASES } from "../limits.ts";

const NODE_MAX = 255;

/** Writes a word as its index in `words`. Add new words at the end of the list, and never reorder it. */
export function writeWord<Word extends string>(
  writer: ByteWriter,
  words: readonly Word[],
  // NoInfer makes a word that is missing from the list a compile error.
  word: NoInfer<Word>,
): void {
  const index = words.indexOf(word);
  assert(index >= 0, "the word is in its list");
  writer.u8(index);
}

export function readWord<Word extends string>(
  reader: ByteReader,
  words: readonly [Word, ...Word[]],
): Word {
  const word = words[reader.u8()];
  if (word !== undefined) return word;
  reader.fail();
  return words[0];
}

/** Writes a boolean as one byte, 0 or 1. */
export function writeFlag(writer: ByteWriter, flag: boolean): void {
  writer.u8(flag ? 1 : 0);
}

export function readFlag(reader: ByteReader): boolean {
  const flag = reader.u8();
  if (flag > 1) reader.fail();
  return flag === 1;
}

/** Writes the number of strings, followed by the strings. */
export function writeTexts(writer: ByteWriter, texts: readonly string[]): void {
  writer.varint(texts.length);
  for (const text of texts) writer.text(text);
}

export function readTexts(reader: ByteReader): string[] {
  const count = reader.count(1);
  if (count === 0) return [];
  // Most lists have one item, and pushing onto an empty array would allocate room for 17.
  const texts = [reader.text()];
  while (texts.length < count) texts.push(reader.text());
  return texts;
}

/** Writes a node id, from 1 to 255, as one byte. */
export function writeNode(writer: ByteWriter, node: NodeId): void {
  assert(Number.isInteger(node) && node >= 1 && node <= NODE_MAX, "a node is 1 to 255");
  writer.u8(node);
}

export function readNode(reader: ByteReader): NodeId {
  const node = reader.u8();
  if (node === 0) reader.fail();
  return node;
}

/** Writes a node id, or 0 for no node, as one byte. */
export function writeOptionalNode(writer: ByteWriter, node: NodeId): void {
  assert(Number.isInteger(node) && node >= 0 && node <= NODE_MAX, "a node is 0 to 255");
  writer.u8(node);
}

export function readOptionalNode(reader: ByteReader): NodeId {
  return reader.u8();
}

/** Writes a database index as one byte. */
export function writeDb(writer: ByteWriter, db: number): void {
  assert(Number.isInteger(db) && db >= 0 && db < STATE_DATABASES, "the database exists");
  writer.u8(db);
}

export function readDb(reader: ByteReader): number {
  const db = reader.u8();
  if (db >= STATE_DATABASES) reader.fail();
  return db;
}
