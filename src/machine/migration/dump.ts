/** Lists a tenant's keys in the order of their names. Unlike a row ID, a name stays the same when its slot moves. */
import type { Millis } from "../../base/ids.ts";
import { MIGRATION_PAGE_BYTES, MIGRATION_PAGE_KEYS } from "../../base/limits.ts";
import type { KeyRecord } from "../../base/migration.ts";
import { encodeKeyRecord } from "../../base/migration.ts";
import type { Reply } from "../../base/reply.ts";
import { notForRedis } from "../error-replies.ts";
import { Hash } from "../keyspace/hash.ts";
import { parseInteger } from "../keyspace/integers.ts";
import type { Item } from "../keyspace/item.ts";
import { isDue, sizeOf } from "../keyspace/item.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { isLock, lockOf } from "../locks/lock-facts.ts";
import type { Lock } from "../locks/lock-records.ts";
import { NO_OPTIONS } from "../locks/lock-records.ts";
import { isNxRequest } from "../locks/polling/nx-request.ts";

/** A group's records, and the name up to which they are complete. That is null if the group has no further keys. */
export type DumpPage = readonly [through: string | null, records: readonly (readonly string[])[]];

/** Returns the {@link DumpPage} of the keys behind the name `after`, or an error if Redis could not hold a lock. */
export function dump(keyspace: Keyspace, db: number, after: string | null): Reply {
  const native = findNativeLock(keyspace, db);
  if (native !== null) return notForRedis(native.key);
  const items = firstItems(keyspace, db, after);
  const records: string[][] = [];
  let bytes = 0;
  for (const [index, item] of items.entries()) {
    const record = recordOf(item, keyspace.nowMs);
    if (record !== null) records.push(encodeKeyRecord(record));
    bytes += item.key.length + sizeOf(item);
    if (index + 1 === MIGRATION_PAGE_KEYS || bytes >= MIGRATION_PAGE_BYTES)
      return [item.key, records];
  }
  return [null, records];
}

/** Finds a lock with state that only LOCK.* commands create. A ticket belongs to a waiter or to a holder. */
function findNativeLock(keyspace: Keyspace, db: number): Lock | null {
  let found: Lock | null = null;
  const passes = (lock: Lock | null): boolean => {
    if (lock === null) return true;
    const { item, mode, exclusiveHolder, options, queue } = lock;
    const isNative =
      (item !== null && mode !== "exclusive") ||
      (exclusiveHolder !== null && !isNxRequest(exclusiveHolder)) ||
      options !== NO_OPTIONS ||
      keyspace.locks.isDelayed(lock) ||
      (queue !== null && ![...queue].every(isNxRequest));
    if (isNative) found = lock;
    return !isNative;
  };
  keyspace.locks.records.of(db).visitAfter(0, passes);
  keyspace.databaseIfInUse(db)?.rows.visitAfter(0, (item) => passes(lockOf(item)));
  return found;
}

/** Returns the items of one page, without sorting the whole database. */
function firstItems(keyspace: Keyspace, db: number, after: string | null): readonly Item[] {
  let items: Item[] = [];
  let bound: string | undefined;
  const trim = (): void => {
    items = items.sort((a, b) => (a.key < b.key ? -1 : 1)).slice(0, MIGRATION_PAGE_KEYS);
    bound = items[MIGRATION_PAGE_KEYS - 1]?.key;
  };
  keyspace.databaseIfInUse(db)?.rows.visitAfter(0, (item) => {
    if ((after !== null && item.key <= after) || (bound !== undefined && item.key > bound))
      return true;
    if (items.push(item) === 2 * MIGRATION_PAGE_KEYS) trim();
    return true;
  });
  trim();
  return items;
}

/** Returns null if the key or all its fields have expired. */
function recordOf(item: Item, nowMs: Millis): KeyRecord | null {
  if (isDue(item, nowMs)) return null;
  // A key is still valid during the millisecond of its deadline.
  const ttlOf = (deadlineMs: Millis): string =>
    deadlineMs === 0 ? "" : String(Math.ceil(deadlineMs - nowMs) + 1);
  const { key, value, content } = item;
  const common = { key, ttl: ttlOf(item.deadlineMs), fieldTtls: [] };
  if (content === null) {
    const isCounter = !isLock(item) && parseInteger(value) !== null;
    return { ...common, command: isCounter ? "incrby" : "set", args: [value] };
  }
  if (content instanceof Hash) {
    const [args, fieldTtls]: [string[], string[]] = [[], []];
    for (const [field, text] of content.fields) {
      const deadlineMs = content.deadlineOf(field);
      if (deadlineMs !== 0 && nowMs > deadlineMs) continue;
      args.push(field, text);
      if (deadlineMs !== 0) fieldTtls.push(field, ttlOf(deadlineMs));
    }
    return args.length === 0 ? null : { ...common, command: "hset", args, fieldTtls };
  }
  const texts = content.texts();
  if (content.type !== "zset")
    return { ...common, command: content.type === "list" ? "rpush" : "sadd", args: texts };
  // ZADD takes the score first.
  const args = texts.map((_, at) =>
    at % 2 === 0 ? (texts[at + 1] ?? "").replace("Infinity", "inf") : (texts[at - 1] ?? ""),
  );
  return { ...common, command: "zadd", args };
}
