/**
 * Combines fields into a record: an object that is encoded field by field.
 *
 * The functions of a record are generated once, at startup. A loop over the fields would access every
 * property by a computed name, which is several times slower in V8, and would build objects whose
 * hidden class differs from that of an object literal. For `{ db, key }` the generated code is:
 *
 *     write   (writer, record) => { f0.write(writer, record.db); f1.write(writer, record.key); }
 *     read    (reader) => { const v0 = f0.read(reader), v1 = f1.read(reader); return { db: v0, key: v1 }; }
 *
 * Only names from the operation definitions appear in that code, never client data.
 */
import { assert, present } from "../../base/assert.ts";
import type { ErrorReply } from "../../base/reply.ts";
import type { Field, Fields, ValuesOf } from "./fields.ts";

export interface RecordField<Value> extends Field<Value> {
  size(record: Value): number;
  /** Checks the keys first, and then the other fields in order. */
  limitError(record: Value): ErrorReply | null;
  /** Returns the values of the key fields, in order. */
  keysOf(record: Value): readonly string[];
}

/** A field, and the names under which the generated code refers to it. */
interface Member {
  readonly name: string;
  readonly field: Field;
  /** The variable that holds the field type. */
  readonly type: string;
  /** The variable that holds the decoded value. */
  readonly decoded: string;
}

/** If `kind` is given, each decoded object has it as its first property. It is not encoded. */
export function recordOf<Set extends Fields>(
  fields: Set,
  kind?: string,
): RecordField<ValuesOf<Set>> {
  const members = Object.entries(fields).map(([name, field], index): Member => {
    assert(/^[a-z]\w*$/.test(name), "a field name is an identifier");
    return { name, field, type: `f${index}`, decoded: `v${index}` };
  });
  const keys = members.filter(({ field }) => field.keys !== undefined);
  const keysFirst = [...new Set([...keys, ...members])];
  const writes = members.map(({ name, type }) => `${type}.write(writer, record.${name});`);
  const reads = members.map(({ type, decoded }) => `const ${decoded} = ${type}.read(reader);`);
  const source = `"use strict"; return {
    write(writer, record) { ${writes.join(" ")} },
    read(reader) { ${reads.join(" ")} return ${objectSource(members, kind)}; },
    size: (record) => ${[...calls(members, "size"), "0"].join(" + ")},
    limitError: (record) => ${[...calls(keysFirst, "limitError"), "null"].join(" ?? ")},
    keysOf: (record) => ${keysSource(keys)},
  };`;
  const create = new Function(...members.map(({ type }) => type), source);
  return create(...Object.values(fields)) as RecordField<ValuesOf<Set>>;
}

type UnionOf<Tag extends string, Cases extends Record<string, Fields>> = {
  [Name in keyof Cases]: Readonly<Record<Tag, Name>> & ValuesOf<Cases[Name]>;
}[keyof Cases];

/**
 * A discriminated union of records. The value of the property `tag` names the case, which is encoded as its index. Add
 * new cases at the end, and never reorder them.
 */
export function unionOf<Tag extends string, Cases extends Record<string, Fields>>(
  tag: Tag,
  cases: Cases,
): Field<UnionOf<Tag, Cases>> {
  return choiceOf(
    Object.entries(cases).map(([name, fields]) => {
      const constant: Field = { write: () => undefined, read: () => name };
      return [name, recordOf({ [tag]: constant, ...fields })];
    }),
    (value) => value[tag] as string,
  );
}

type OneOfProperties<Set extends Fields> = {
  [Name in keyof Set]: ValuesOf<Pick<Set, Name>>;
}[keyof Set];

/** An object with exactly one of these properties, which is encoded as its index. Never reorder them. */
export function oneOfProperties<Set extends Fields>(fields: Set): Field<OneOfProperties<Set>> {
  return choiceOf(
    Object.entries(fields).map(([name, field]) => [name, recordOf({ [name]: field })]),
    (value) => Object.keys(value)[0] ?? "",
  );
}

function choiceOf<Value>(
  cases: readonly (readonly [name: string, record: Field])[],
  nameOf: (value: Value) => string,
): Field<Value> {
  const indexOf = (value: Value): number => cases.findIndex(([name]) => name === nameOf(value));
  const recordAt = (index: number): Field => present(cases[index], "the case is defined")[1];
  return {
    write(writer, value) {
      const index = indexOf(value);
      writer.u8(index);
      recordAt(index).write(writer, value);
    },
    read(reader) {
      const index = reader.u8();
      if (index >= cases.length) reader.fail();
      return recordAt(index < cases.length ? index : 0).read(reader) as Value;
    },
    size: (value) => recordAt(indexOf(value)).size?.(value) ?? 0,
  };
}

/** Returns a call of `method` for each member whose field type has that method. */
function calls(members: readonly Member[], method: "size" | "limitError"): string[] {
  return members
    .filter(({ field }) => method in field)
    .map(({ name, type }) => `${type}.${method}(record.${name})`);
}

/**
 * Returns the expression that builds a decoded object. It chooses between one object literal per
 * combination of optional properties, because adding a property later changes the hidden class.
 */
function objectSource(members: readonly Member[], kind: string | undefined): string {
  const literal = (properties: readonly string[], [next, ...rest]: readonly Member[]): string => {
    if (next === undefined) return `({ ${properties.join(", ")} })`;
    const withNext = literal([...properties, `${next.name}: ${next.decoded}`], rest);
    return next.field.isOptional === true
      ? `(${next.decoded} === undefined ? ${literal(properties, rest)} : ${withNext})`
      : withNext;
  };
  return literal(kind === undefined ? [] : [`kind: ${JSON.stringify(kind)}`], members);
}

function keysSource(keys: readonly Member[]): string {
  const [first] = keys;
  // If one list holds all keys, return that list instead of a copy.
  if (keys.length === 1 && first?.field.keys === "list") return `record.${first.name}`;
  const items = keys.map(
    ({ name, field }) => `${field.keys === "list" ? "..." : ""}record.${name}`,
  );
  return `[${items.join(", ")}]`;
}
