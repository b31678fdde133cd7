/** Field types for peer messages, in addition to those of operations. Each one estimates its size. */
import { GROUPS_MAX, PEER_REPLY_BYTES_MAX, STATE_DATABASES } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import { bareName, isTenantDatabase, nameIn, ownerOf } from "../machine/namespace.ts";
import type { Field } from "../machine/operations/fields.ts";
import * as fields from "../machine/operations/fields.ts";
import { replyBytes } from "../resp/reply-size.ts";
import { readReply, writeReply } from "./reply-codec.ts";

const NUMBER_BYTES = 8;

export const varint: Field<number> = { ...fields.varint, size: () => NUMBER_BYTES };

export const text: Field<string> = { ...fields.text, size: ({ length }) => length + 1 };

export const reply: Field<Reply> = {
  write: writeReply,
  read: readReply,
  size: (value) => replyBytes(value, PEER_REPLY_BYTES_MAX),
};

/** Rejects a decoded value unless it passes `isValid`. */
export function checked<Value>(
  field: Field<Value>,
  isValid: (value: Value) => boolean,
): Field<Value> {
  return {
    ...field,
    read(reader) {
      const value = field.read(reader);
      if (!reader.failed() && !isValid(value)) reader.fail();
      return value;
    },
  };
}

/** Encodes a value as another type. */
export function converted<Value, Encoded>(
  field: Field<Encoded>,
  encode: (value: Value) => Encoded,
  decode: (encoded: Encoded) => Value,
): Field<Value> {
  return {
    write: (writer, value) => field.write(writer, encode(value)),
    read: (reader) => decode(field.read(reader)),
    size: (value) => field.size?.(encode(value)) ?? 0,
  };
}

/** An array with one field type for each position. */
export function tupleOf<Items extends unknown[]>(
  ...items: { [Index in keyof Items]: Field<Items[Index]> }
): Field<Items> {
  return {
    write: (writer, values) => items.forEach((field, index) => field.write(writer, values[index])),
    read: (reader) => items.map((field) => field.read(reader)) as Items,
    size: (values) =>
      items.reduce((sum: number, field, index) => sum + (field.size?.(values[index]) ?? 1), 0),
  };
}

export function mapOf<Key, Value>(
  key: Field<Key>,
  value: Field<Value>,
): Field<ReadonlyMap<Key, Value>> {
  return converted(
    fields.listOf(tupleOf<[Key, Value]>(key, value)),
    (map: ReadonlyMap<Key, Value>) => [...map],
    (pairs) => new Map(pairs),
  );
}

export const group = checked(varint, (id) => id < GROUPS_MAX);

/**
 * A key or channel with its tenant prefix. The prefix does not fit in a byte, so it is encoded separately;
 * see `machine/namespace.ts`.
 */
export const qualifiedName: Field<string> = converted(
  tupleOf(
    checked(varint, (db) => db === 0 || (isTenantDatabase(db) && db < STATE_DATABASES)),
    text,
  ),
  (name: string): [number, string] => [ownerOf(name), bareName(name)],
  ([db, name]) => nameIn(db, name),
);
