/**
 * Defines a reply once, and derives its TypeScript type, its encoder and its parser.
 *
 * The parser accepts replies of other releases: it ignores unknown fields, and gives a missing field its default.
 */
import { present } from "../base/assert.ts";
import type { MapReply, Reply } from "../base/reply.ts";

export interface Codec<Value> {
  encode(value: Value): Reply;
  /** Returns undefined if the reply is missing or has another type. */
  decode(reply: unknown): Value | undefined;
  /** Replaces a field that cannot be decoded. Without a default, such a field invalidates its record. */
  readonly fallback?: Value | undefined;
  /** The field's name in the reply. @default the property name in kebab case */
  readonly name?: string;
  /** The fields of this record appear directly in the enclosing record. */
  readonly isInline?: true;
  readonly isOptional?: true;
}

export type ValueOf<Of> = Of extends { encode(value: infer Value): Reply } ? Value : never;

type Optional<Value> = Codec<Value> & { readonly isOptional: true };
type Fields = Readonly<Record<string, Codec<unknown>>>;

type RecordOf<Of extends Fields> = {
  readonly [Key in keyof Of as Of[Key] extends Optional<unknown> ? never : Key]: ValueOf<Of[Key]>;
} & {
  readonly [Key in keyof Of as Of[Key] extends Optional<unknown> ? Key : never]?: ValueOf<Of[Key]>;
};

/** Parses a list, or a record without required fields. Any other reply, such as an error, yields the defaults. */
export function read<Value>(codec: Codec<Value>, reply: unknown): Value {
  return present(codec.decode(reply) ?? codec.decode([]), "no field is required");
}

export const text: Codec<string> = {
  encode: (value) => value,
  decode: (reply) => (typeof reply === "string" ? reply : undefined),
  fallback: "",
};

export const integer: Codec<number> = {
  encode: (value) => value,
  decode: (reply) => (Number.isSafeInteger(reply) ? (reply as number) : undefined),
  fallback: 0,
};

/** A duration in whole milliseconds that is never negative. */
export const millis: Codec<number> = { ...integer, encode: (ms) => Math.max(0, Math.floor(ms)) };

/** 1 or 0. */
export const flag: Codec<boolean> = {
  encode: Number,
  decode: (reply) => (typeof reply === "number" ? reply === 1 : undefined),
  fallback: false,
};

/** A flag that is left out of the reply unless it is set. */
export const marker = optional<boolean>({ ...flag, encode: (isSet) => (isSet ? 1 : null) });

/** Accepts only the listed words. */
export function choice<const Word extends string>(words: readonly Word[]): Codec<Word> {
  return { encode: (value) => value, decode: (reply) => words.find((known) => known === reply) };
}

/** A state that clients display. The parser also accepts words that a later release has added. */
export function word<Word extends string>(fallback: Word | "" = ""): Codec<Word> {
  return { ...text, fallback } as Codec<Word>;
}

export function required<Value>(codec: Codec<Value>): Codec<Value> {
  return { ...codec, fallback: undefined };
}

/** A field that is left out of the reply if it has no value. */
export function optional<Value>(codec: Codec<Value>): Optional<Value> {
  return { ...codec, fallback: undefined, isOptional: true };
}

export function nullable<Value>(codec: Codec<Value>): Codec<Value | null> {
  return {
    encode: (value) => (value === null ? null : codec.encode(value)),
    decode: (reply) => codec.decode(reply) ?? null,
  };
}

export function named<Of extends Codec<unknown>>(name: string, codec: Of): Of {
  return { ...codec, name };
}

/** Optional fields that appear together. One of them must be required, so that the parser can detect their absence. */
export function inline<Of extends Fields>(fields: Of): Optional<RecordOf<Of>> {
  return { ...optional(record(fields)), isInline: true };
}

/** One invalid item invalidates the list. */
export function list<Item>(item: Codec<Item>): Codec<readonly Item[]> {
  return {
    encode: (items) => items.map((each) => item.encode(each)),
    decode: (reply) => {
      if (!Array.isArray(reply)) return undefined;
      const items = reply.map((each) => item.decode(each));
      return items.includes(undefined) ? undefined : (items as Item[]);
    },
    fallback: [],
  };
}

/** A map whose names are data, such as the names of tenants. The parser skips values of other types. */
export function dictionary<Value>(codec: Codec<Value>): Codec<ReadonlyMap<string, Value>> {
  return {
    encode: (values) => ({
      kind: "map",
      entries: [...values].map(([name, value]) => [name, codec.encode(value)]),
    }),
    decode: (reply) => {
      const values = new Map<string, Value>();
      for (const [name, field] of fieldsOf(reply) ?? []) {
        const value = codec.decode(field);
        if (value !== undefined) values.set(name, value);
      }
      return values;
    },
  };
}

/** A map whose fields appear in the order of their definition. */
export function record<Of extends Fields>(definition: Of): Codec<RecordOf<Of>> {
  const fields = Object.entries(definition).map(([key, codec]) => {
    const name = codec.name ?? key.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`);
    return { key, name, codec };
  });
  return {
    encode: (values: Readonly<Record<string, unknown>>) => {
      const entries = fields.flatMap(({ key, name, codec }): MapReply["entries"] => {
        const reply = values[key] === undefined ? null : codec.encode(values[key]);
        if (reply === null && codec.isOptional) return [];
        return codec.isInline ? (reply as MapReply).entries : [[name, reply]];
      });
      return { kind: "map", entries };
    },
    decode: (reply) => {
      const given = fieldsOf(reply);
      if (given === null) return undefined;
      const values: Record<string, unknown> = {};
      for (const { key, name, codec } of fields) {
        const decoded = codec.decode(codec.isInline ? reply : given.get(name));
        const value = decoded === undefined ? codec.fallback : decoded;
        if (value !== undefined) values[key] = value;
        else if (!codec.isOptional) return undefined;
      }
      return values as RecordOf<Of>;
    },
  };
}

/** Returns the fields of a RESP3 map, or of its RESP2 form, a flat list of names and values. Otherwise returns null. */
export function fieldsOf(reply: unknown): ReadonlyMap<string, unknown> | null {
  if (Array.isArray(reply)) {
    const fields = new Map<string, unknown>();
    for (let index = 0; index + 1 < reply.length; index += 2) {
      fields.set(String(reply[index]), reply[index + 1]);
    }
    return fields;
  }
  if (typeof reply !== "object" || reply === null || !("entries" in reply)) return null;
  return Array.isArray(reply.entries) ? new Map(reply.entries as [string, unknown][]) : null;
}
