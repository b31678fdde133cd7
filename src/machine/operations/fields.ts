/**
 * The field types that operations are made of. A field type defines the TypeScript type of a value,
 * its encoding and its size limit.
 *
 * Stored logs depend on these encodings, so they never change. Strings hold one character per byte.
 */
import type { ByteReader, ByteWriter } from "../../base/encoding/bytes.ts";
import {
  readDb,
  readFlag,
  readOptionalNode,
  readTexts,
  readWord,
  writeDb,
  writeFlag,
  writeOptionalNode,
  writeTexts,
  writeWord,
} from "../../base/encoding/fields.ts";
import {
  KEY_BYTES_MAX,
  OPERATION_BYTES_MAX,
  PATTERN_BYTES_MAX,
  VALUE_BYTES_MAX,
} from "../../base/limits.ts";
import type { ErrorReply } from "../../base/reply.ts";
import { overLimit } from "../error-replies.ts";

export interface Field<Value = unknown> {
  write(writer: ByteWriter, value: Value): void;
  /** On malformed input this marks the reader as failed, and the caller must discard the result. */
  read(reader: ByteReader): Value;
  /** Estimates the encoded size in bytes. Omitted for fields that are always small. */
  size?(value: Value): number;
  /** Returns the error for a value that exceeds its limit, or null. */
  limitError?(value: Value): ErrorReply | null;
  /** Set if the field holds one key or a list of keys. Operations are routed by their keys. */
  readonly keys?: "one" | "list";
  /** Set if the value is one of a fixed list of words. */
  readonly isWord?: true;
  /** Set if the property may be absent from the operation. */
  readonly isOptional?: true;
}

/** Field types by property name, in the order of their encoding. */
export type Fields = Readonly<Record<string, Field>>;

export type OptionalField<Value> = Field<Value | undefined> & { readonly isOptional: true };

/** The object type that a set of fields describes. */
export type ValuesOf<Set extends Fields> = {
  readonly [
    Name in keyof Set as Set[Name] extends OptionalField<unknown> ? never : Name
  ]: ReturnType<Set[Name]["read"]>;
} & {
  readonly [Name in keyof Set as Set[Name] extends OptionalField<unknown> ? Name : never]?: Exclude<
    ReturnType<Set[Name]["read"]>,
    undefined
  >;
};

export const db: Field<number> = { write: writeDb, read: readDb };

export const flag: Field<boolean> = { write: writeFlag, read: readFlag };

/** A node id, or 0 for no node. */
export const node: Field<number> = { write: writeOptionalNode, read: readOptionalNode };

/** An integer from 0 to 2^53 - 1. */
export const varint: Field<number> = {
  write: (writer, value) => writer.varint(value),
  read: (reader) => reader.varint(),
};

/** Any finite number. */
export const number: Field<number> = {
  write: (writer, value) => writer.number(value),
  read: (reader) => reader.number(),
};

export const u32: Field<number> = {
  write: (writer, value) => writer.u32(value),
  read: (reader) => reader.u32(),
};

export const i64: Field<bigint> = {
  write: (writer, value) => writer.i64(value),
  read: (reader) => reader.i64(),
};

/** A short string that the server generated or has validated. For client data, use {@link limitedText}. */
export const text: Field<string> = {
  write: (writer, value) => writer.text(value),
  read: (reader) => reader.text(),
};

/** Like {@link text}, for a value that many operations of one log entry share. */
const repeatedText: Field<string> = { ...text, read: (reader) => reader.repeatedText() };

/** A string of at most `bytesMax` bytes. `name` describes the string in the LIMIT error. */
export function limitedText(name: string, bytesMax: number): Field<string> {
  return {
    ...text,
    size: (value) => value.length,
    limitError: (value) =>
      value.length > bytesMax ? overLimit(name, value.length, bytesMax) : null,
  };
}

export const key: Field<string> = { ...limitedText("a key", KEY_BYTES_MAX), keys: "one" };

export const value = limitedText("a value", VALUE_BYTES_MAX);

export const script = limitedText("a script", VALUE_BYTES_MAX);

/** A glob pattern, as in Redis. */
export const pattern = limitedText("a pattern", PATTERN_BYTES_MAX);

/** Added to the estimated size of each string in a list, so that empty strings count too. */
const LIST_ITEM_BYTES = 8;

/** A list of strings. An operation limits it with {@link requestError}. */
export const texts: Field<readonly string[]> = {
  write: writeTexts,
  read: readTexts,
  size(items) {
    let bytes = 0;
    for (const item of items) bytes += item.length + LIST_ITEM_BYTES;
    return bytes;
  },
};

export const keys: Field<readonly string[]> = {
  ...texts,
  limitError: (items) => requestError(items, NO_TEXTS),
  keys: "list",
};

export const NO_TEXTS: readonly string[] = [];

/** Returns the error for the first key or value that is too long, or for their total size, or null. */
export function requestError(
  keyItems: readonly string[],
  valueItems: readonly string[],
): ErrorReply | null {
  let bytes = 0;
  for (const item of keyItems) {
    if (item.length > KEY_BYTES_MAX) return overLimit("a key", item.length, KEY_BYTES_MAX);
    bytes += item.length;
  }
  for (const item of valueItems) {
    if (item.length > VALUE_BYTES_MAX) return overLimit("a value", item.length, VALUE_BYTES_MAX);
    bytes += item.length;
  }
  return bytes > OPERATION_BYTES_MAX ? overLimit("a request", bytes, OPERATION_BYTES_MAX) : null;
}

/** One of the given words, encoded as its index. Add new words at the end, and never reorder them. */
export function oneOf<Word extends string>(...words: readonly [Word, ...Word[]]): Field<Word> {
  return {
    write: (writer, word) => writeWord(writer, words, word),
    read: (reader) => readWord(reader, words),
    isWord: true,
  };
}

/** A value or null, encoded as a flag followed by the value. */
export function nullable<Value>(field: Field<Value>): Field<Value | null> {
  return orAbsent(field, null);
}

/** A property that may be absent, encoded like {@link nullable}. */
export function optional<Value>(field: Field<Value>): OptionalField<Value> {
  return { ...orAbsent(field, undefined), isOptional: true };
}

function orAbsent<Value, Absent>(field: Field<Value>, absent: Absent): Field<Value | Absent> {
  return {
    ...(field.isWord && { isWord: true }),
    write(writer, item) {
      writeFlag(writer, item !== absent);
      if (item !== absent) field.write(writer, item as Value);
    },
    read: (reader) => (readFlag(reader) ? field.read(reader) : absent),
    size: (item) => (item === absent ? 0 : (field.size?.(item as Value) ?? 0)),
    limitError: (item) => (item === absent ? null : (field.limitError?.(item as Value) ?? null)),
  };
}

/** An optional property that is not part of the encoding. It is absent after decoding. */
export function unencoded<Value>(): OptionalField<Value> {
  return { write: () => undefined, read: () => undefined, isOptional: true };
}

/** A list, encoded as a count followed by the items. Each item must take at least one byte. */
export function listOf<Item>(field: Field<Item>): Field<readonly Item[]> {
  return {
    write(writer, items) {
      writer.varint(items.length);
      for (const item of items) field.write(writer, item);
    },
    read(reader) {
      const items: Item[] = [];
      for (let left = reader.count(1); left > 0 && !reader.failed(); left -= 1) {
        items.push(field.read(reader));
      }
      return items;
    },
    size: (items) => items.reduce((sum, item) => sum + (field.size?.(item) ?? 1), 0),
  };
}

/** Identifies a client request across the cluster. The outcome of a wait is sent to its node. */
export const ASKER = {
  /** A connection gets a session id with its first request that needs one. */
  session: repeatedText,
  /** The client's node. It is 0 in a script, because a script never waits. */
  node,
  /** The node's boot counter. */
  boot: varint,
  /** The number of the request. It increases within one boot of the node. */
  request: varint,
  /** The client's address. If the log entry names the client, its whole identity replaces this field: see `askerIn`. */
  address: repeatedText,
};
