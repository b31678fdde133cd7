/** Helpers shared by the commands for hashes, lists, sets and sorted sets. */
import {
  COMBINED_ELEMENTS_MAX,
  ELEMENT_OVERHEAD_BYTES,
  KEY_BYTES_MAX,
  LIST_ELEMENTS_MAX,
  LIST_SCANNED_MAX,
  PATTERN_BYTES_MAX,
  VALUE_BYTES_MAX,
} from "../base/limits.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import { LIST_TOO_LONG, SECOND_LONG_LIST } from "../machine/error-replies.ts";
import { FEATURES } from "../machine/feature-level.ts";
import type { Content, ContentChange } from "../machine/keyspace/value-type.ts";
import type { Item } from "../machine/keyspace/item.ts";
import type { Keyspace } from "../machine/keyspace/keyspace.ts";
import { matchesGlob } from "../machine/keyspace/glob.ts";
import { parseInteger } from "./arguments.ts";
import { parseCursor } from "./cursor.ts";
import * as errors from "./error-replies.ts";
import type { ArgumentSpec } from "./metadata.ts";
import { parseFilters } from "./scan.ts";
import type { CommandSpec } from "./spec.ts";
import { KEY } from "./spec.ts";

export type Run = NonNullable<CommandSpec["run"]>;

/** A key and its value, which is empty while the key is not there. */
export interface Place<T extends Content> {
  readonly keyspace: Keyspace;
  readonly db: number;
  readonly key: string;
  readonly item: Item | null;
  readonly value: T;
}

/** The value of a key for who changes it. */
export function placeOf<T extends Content>(
  type: new () => T,
  keyspace: Keyspace,
  db: number,
  key: string,
): Place<T> | ErrorReply {
  const item = keyspace.lookup(db, key);
  const value = item === null ? new type() : item.content;
  return value instanceof type ? { keyspace, db, key, item, value } : errors.WRONG_TYPE;
}

/** A command that reads the value of its key; `args` begin behind the key. */
export function reading<T extends Content>(
  type: new () => T,
  read: (value: T, args: readonly string[]) => Reply,
): Run {
  return (keyspace, [, key = "", ...args], db) => {
    const item = keyspace.lookupForRead(db, key);
    const value = item === null ? new type() : item.content;
    return value instanceof type ? read(value, args) : errors.WRONG_TYPE;
  };
}

/** A command that changes the value of its key; `args` begin behind the key. */
export function changing<T extends Content>(
  type: new () => T,
  change: (place: Place<T>, args: readonly string[]) => Reply,
): Run {
  return (keyspace, [, key = "", ...args], db) => {
    const place = placeOf(type, keyspace, db, key);
    return "text" in place ? place : change(place, args);
  };
}

/** Tells subscribers what has been done to a value. */
export function notifyKeyEvent({ keyspace, db, key, value }: Place<Content>, event: string): void {
  keyspace.notifyKeyEvent(value.eventKind, event, { db, key });
}

/** How many elements a value gets, and by how many bytes it grows with them, see `Content.bytes`. */
export interface Growth {
  readonly size: number;
  readonly bytes: number;
}

export const NO_GROWTH: Growth = { size: 0, bytes: 0 };

/** The error where a value would be longer than one may be, or null. */
export function lengthError(type: string, value: Growth): ErrorReply | null {
  return value.bytes > VALUE_BYTES_MAX
    ? errors.overLimit(`a ${type}`, value.bytes, VALUE_BYTES_MAX)
    : null;
}

/** {@link lengthError} for a value that grows in place, as lists do. */
function growthError(
  { keyspace, db, item, value: { type } }: Place<Content>,
  { size, bytes }: Growth,
): ErrorReply | null {
  if (type !== "list" || keyspace.level < FEATURES.longLists)
    return lengthError(type, { size, bytes });
  if (size > LIST_ELEMENTS_MAX) return LIST_TOO_LONG;
  if (size > LIST_SCANNED_MAX && keyspace.database(db).hasLongListBeside(item))
    return SECOND_LONG_LIST;
  return lengthError(type, { size, bytes: bytes - size * ELEMENT_OVERHEAD_BYTES });
}

/**
 * Makes changes, all or none: the error where a value may not grow so much, or null. A key comes with its
 * first element and goes with the last. `event` tells of it; null leaves that to the caller.
 */
export function apply<T extends Content>(
  place: Place<T>,
  event: string | null,
  growth: Growth,
  changes: () => Iterable<ContentChange>,
): ErrorReply | null {
  const { keyspace, db, key, item, value } = place;
  if (growth.bytes > 0) {
    const grown = { size: value.size + growth.size, bytes: value.bytes + growth.bytes };
    const refusal =
      growthError(place, grown) ?? keyspace.limits.checkValue(db, key, item, grown.bytes);
    if (refusal !== null) return refusal;
  }
  const target = item ?? keyspace.createContent(db, key, value);
  for (const change of changes()) keyspace.changeContent(target, change);
  if (event !== null) notifyKeyEvent(place, event);
  if (value.size === 0) keyspace.remove(target);
  return null;
}

/**
 * Puts a value in the place of whatever a key has, which stays where there is no room for it. Answers how many elements
 * there are.
 */
export function store(
  keyspace: Keyspace,
  { db, key }: { readonly db: number; readonly key: string },
  value: Content,
  event: string,
): Reply {
  const before = keyspace.lookup(db, key);
  keyspace.scanned += value.size;
  if (value.size > 0) {
    const refusal =
      lengthError(value.type, value) ?? keyspace.limits.checkValue(db, key, before, value.bytes);
    if (refusal !== null) return refusal;
  }
  if (value.size === 0) {
    if (before !== null) keyspace.remove(before);
    return 0;
  }
  if (before !== null) keyspace.displace(before);
  const item = keyspace.createContent(db, key, value);
  notifyKeyEvent({ keyspace, db, key, item, value }, event);
  return value.size;
}

/** The error where sets have more elements together than one command may look at, or null. */
export function combinedError(keyspace: Keyspace, sizes: readonly number[]): ErrorReply | null {
  const sum = sizes.reduce((all, size) => all + size, 0);
  keyspace.scanned += sum;
  return sum <= COMBINED_ELEMENTS_MAX ? null : errors.tooManyCombined(sum);
}

/** How far SINTERCARD and ZINTERCARD count; 0 is to the end. */
export const COUNT_LIMIT: ArgumentSpec = {
  name: "limit",
  type: "integer",
  token: "LIMIT",
  optional: true,
};

/** The value of {@link COUNT_LIMIT}. */
export function parseCountLimit(text: string): number | ErrorReply {
  const limit = parseInteger(text);
  return limit === null || limit < 0 ? errors.belowZero("LIMIT") : Number(limit);
}

/** The error where the name of a field or member is longer than a key may be, or null. */
export function nameError(names: Iterable<string>): ErrorReply | null {
  for (const { length } of names) {
    if (length > KEY_BYTES_MAX) return errors.overLimit("a field or member", length, KEY_BYTES_MAX);
  }
  return null;
}

export const SCAN_ARGUMENTS: readonly ArgumentSpec[] = [
  KEY,
  { name: "cursor", type: "integer" },
  { name: "pattern", type: "pattern", token: "MATCH", optional: true },
  { name: "count", type: "integer", token: "COUNT", optional: true },
];

/** HSCAN and its kin. A value is small enough for all of it to be one step. */
export function scanning<T extends Content>(
  type: new () => T,
  rowsOf: (value: T) => Iterable<readonly [name: string, ...rest: readonly string[]]>,
): Run {
  return (keyspace, [, key = "", cursor = "", ...options], db) => {
    const place = parseCursor(cursor, 1);
    if (place !== null && "kind" in place) return place;
    const item = keyspace.lookupForRead(db, key);
    // As in Redis, nobody looks at the options then.
    if (item === null) return ["0", []];
    const value = item.content;
    if (!(value instanceof type)) return errors.WRONG_TYPE;
    const filters = parseFilters(options);
    if ("text" in filters) return filters;
    const { match, type: typeName } = filters;
    if (typeName !== null) return errors.SYNTAX_ERROR;
    if (match !== null && match.length > PATTERN_BYTES_MAX) {
      return errors.overLimit("a pattern", match.length, PATTERN_BYTES_MAX);
    }
    keyspace.scanned += value.size;
    const found: string[] = [];
    for (const row of rowsOf(value)) {
      if (match === null || matchesGlob(match, row[0], keyspace.work)) found.push(...row);
    }
    return ["0", found];
  };
}
