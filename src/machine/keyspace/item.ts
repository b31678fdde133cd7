/** A key with its value and expiry. For a simple lock, this object is the entire lock. */
import { present } from "../../base/assert.ts";
import type { ClientIdentity } from "../../base/identity/client-identity.ts";
import type { HeapItem } from "../../base/collections/heap.ts";
import { NOT_IN_HEAP } from "../../base/collections/heap.ts";
import type { Millis } from "../../base/ids.ts";
import { encodeHolds } from "../locks/libraries/collection-hold.ts";
import { COPY, extendRow, rowFormat } from "../checkpoint/row-fields.ts";
import { NOT_STORED } from "../checkpoint/row-ledger.ts";
import { Hash } from "./hash.ts";
import type { Content } from "./value-type.ts";
import type { ContentType } from "./value-decoder.ts";
import { CONTENTS } from "./value-decoder.ts";

/** The `dirtyIndex` of an item that has not changed since the last checkpoint. */
export const CLEAN = -1;

/**
 * The placeholder `value` of an item that holds a collection in {@link Item.content}. It cannot match a real
 * owner name, because clients' strings contain only character codes below 256.
 */
export const NO_STRING = "\u0100";

/**
 * The `tokenEpoch` of a string key that is not a lock, such as a counter. A real epoch has only 16 bits. The key has no
 * fencing token, and its `tokenCounter` is only a version.
 */
export const NO_TOKEN_EPOCH = 0x1_0000;

/** The stored `tokenEpoch` of a plain key is larger by this, so that other rows keep their released format. */
const PLAIN_EPOCHS = 0x2_0000;

/** The lock record of a key, which holds the lock state that the item does not. See `locks/lock-records.ts`. */
export interface ItemLock {
  item: Item | null;
}

/**
 * A key. A string key is an exclusive lock whose owner is the value. Only the keyspace may modify an item.
 *
 * Items dominate the server's memory use. All fields are therefore initialised on construction, so that items
 * share one V8 hidden class, and positions in other structures are stored as indexes instead of node objects.
 */
export class Item implements HeapItem {
  readonly key: string;
  value: string;
  readonly db: number;
  /** The row ID. IDs are assigned in order of creation and never reused. */
  readonly row: number;
  /** The last group time at which the key is valid, or 0 if it never expires. See {@link isDue}. */
  deadlineMs: Millis = 0;
  /** The fencing token, in two numbers. */
  tokenEpoch = 0;
  tokenCounter = 0;
  /** The group time at which the current token was issued. */
  sinceMs: Millis = 0;
  /** Group time of the last write. */
  writtenMs: Millis = 0;
  heapIndex = NOT_IN_HEAP;
  /** The index in the list of rows changed since the last checkpoint, or {@link CLEAN}. */
  dirtyIndex = CLEAN;
  /**
   * The fingerprint of the last checkpointed version, if any. Deleting such an item must also delete its
   * stored row.
   */
  storedMark = NOT_STORED;
  /** Null for a key without a lock record. */
  lock: ItemLock | null = null;
  /** Null for a string. */
  content: Content | null = null;
  /** The client that wrote this value of a string key. Empty for LOCK.ACQUIRE, whose holder record names the client. */
  client: ClientIdentity = "";
  /** True for a string that was written without a condition, see `plain-keys.ts`. */
  isPlain = false;

  constructor(db: number, row: number, key: string, value: string) {
    this.db = db;
    this.row = row;
    this.key = key;
    this.value = value;
  }

  /** The type of the item's collection. The item must not be a string. */
  get type(): ContentType {
    return present(this.content, "the value is no string").type as ContentType;
  }

  /** The item's collection, serialised as strings. The item must not be a string. */
  get texts(): readonly string[] {
    return present(this.content, "the value is no string").texts();
  }

  /** The encoded holders of a hash or sorted set. Empty unless it is a lock. */
  get holds(): readonly string[] {
    return this.content?.holds ? encodeHolds(this.content.holds, this.writtenMs) : [];
  }

  /** The encoded TTLs of a hash's fields. */
  get leases(): readonly string[] {
    return this.content instanceof Hash ? this.content.encodeLeases(this.writtenMs) : [];
  }
}

/** A string key: an exclusive lock whose owner is the value. */
export const STRING_ROW = rowFormat((fields, from: Item) =>
  withPlainFlag({
    kind: "string" as const,
    row: fields.varint(from.row),
    db: fields.db(from.db),
    key: fields.text(from.key),
    value: fields.text(from.value),
    deadlineMs: fields.number(from.deadlineMs),
    tokenEpoch: fields.varint(from.tokenEpoch + (from.isPlain ? PLAIN_EPOCHS : 0)),
    tokenCounter: fields.varint(from.tokenCounter),
    sinceMs: fields.number(from.sinceMs),
    writtenMs: fields.number(from.writtenMs),
    client: fields.lastText(from.client),
  }),
);

function withPlainFlag<Row extends { tokenEpoch: number }>(row: Row): Row & { isPlain?: true } {
  if (row.tokenEpoch < PLAIN_EPOCHS) return row;
  row.tokenEpoch -= PLAIN_EPOCHS;
  return Object.assign(row, { isPlain: true } as const);
}

const CONTENT_TYPES = Object.keys(CONTENTS) as [ContentType, ...ContentType[]];

/** A key that holds a hash, list, set or sorted set. */
export const CONTENT_ROW = rowFormat((fields, from: Item) => ({
  kind: "content" as const,
  row: fields.varint(from.row),
  type: fields.word(CONTENT_TYPES, from.type),
  db: fields.db(from.db),
  key: fields.text(from.key),
  texts: fields.texts(from.texts),
  deadlineMs: fields.number(from.deadlineMs),
  tokenEpoch: fields.varint(from.tokenEpoch),
  tokenCounter: fields.varint(from.tokenCounter),
  sinceMs: fields.number(from.sinceMs),
  writtenMs: fields.number(from.writtenMs),
}));

/** A hash or sorted set that is a lock. */
export const COLLECTION_LOCK_ROW = rowFormat((fields, from: Item) =>
  extendRow(CONTENT_ROW(fields, from), {
    kind: "collection-lock" as const,
    holds: fields.texts(from.holds),
  }),
);

/** A hash in which a field has or had a TTL. It may have no holders. */
export const LEASED_HASH_ROW = rowFormat((fields, from: Item) =>
  extendRow(COLLECTION_LOCK_ROW(fields, from), {
    kind: "leased-hash" as const,
    leases: fields.texts(from.leases),
  }),
);

export type ItemRow = ReturnType<
  typeof STRING_ROW | typeof CONTENT_ROW | typeof COLLECTION_LOCK_ROW | typeof LEASED_HASH_ROW
>;

export function isItemRow(row: { readonly kind: string }): row is ItemRow {
  return (
    row.kind === "string" ||
    row.kind === "content" ||
    row.kind === "collection-lock" ||
    row.kind === "leased-hash"
  );
}

export function toItemRow(item: Item): ItemRow {
  if (item.content === null) return STRING_ROW(COPY, item);
  if (item.content.leases) return LEASED_HASH_ROW(COPY, item);
  return item.content.holds ? COLLECTION_LOCK_ROW(COPY, item) : CONTENT_ROW(COPY, item);
}

/** Receives the result of {@link prefetch}, so that the compiler keeps its reads. */
const prefetched = { length: 0 };

/**
 * Loads items and their strings into the CPU cache. In a loop this short, the CPU waits for several cache misses at
 * once. A loop that also processes the items waits for each miss in turn.
 */
export function prefetch(items: readonly Item[]): void {
  let length = 0;
  for (const { key, value, client } of items) length += key.length + value.length + client.length;
  prefetched.length = length;
}

/** Returns the size of an item's value in bytes. */
export function sizeOf({ value, content }: Item): number {
  return content === null ? value.length : content.bytes;
}

/**
 * True if the key has expired at group time `nowMs`.
 *
 * The comparison is strict because timestamps are rounded down to milliseconds. A 5 ms lease granted at 10.9
 * has the deadline 15, so expiring it at 15 would leave it only 4.1 ms. With `>`, it lasts at least 5 ms and
 * at most 2 ms longer. A lease may last longer than promised, but never shorter.
 */
export function isDue(item: Item, nowMs: Millis): boolean {
  return item.deadlineMs !== 0 && nowMs > item.deadlineMs;
}

type Expiring = Pick<Item, "deadlineMs" | "row">;

/** The order in which keys expire. Total, since no two items share a row id. */
export function expiresBefore(a: Expiring, b: Expiring): boolean {
  return a.deadlineMs < b.deadlineMs || (a.deadlineMs === b.deadlineMs && a.row < b.row);
}
