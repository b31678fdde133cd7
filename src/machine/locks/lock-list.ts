/**
 * Implements LOCK.LIST as one scan over keys and lock records, in order of row id. New rows always get the highest id,
 * so the scan cannot miss a lock that stays held or waited for throughout. A lock that has both a key and a lock record
 * is listed at the lower row id.
 */
import type { Reply } from "../../base/reply.ts";
import { matchesGlob } from "../keyspace/glob.ts";
import type { Item } from "../keyspace/item.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { RowList } from "../keyspace/row-list.ts";
import { isPortLock } from "../keyspace/votes.ts";
import { isRedlockDatabase } from "../namespace.ts";
import type { LockListOperation } from "./lock-operation.ts";
import type { Lock } from "./lock-records.ts";
import { NO_OPTIONS } from "./lock-records.ts";
import { lockOf } from "./lock-facts.ts";
import { holderCount, isDataCollection, modeOfOwner } from "./lock-holders.ts";
import { infoOf, map } from "./lock-view.ts";

/**
 * Returns the next cursor, or 0 at the end, and a page of locks. Each additional holder counts towards `count`.
 * Otherwise a page of locks with thousands of holders would take seconds and exceed the reply size limit.
 */
export function listLocks(keyspace: Keyspace, operation: LockListOperation): Reply {
  const { db, cursor, count, which, through = Infinity } = operation;
  keyspace.collections.settle();
  const items =
    which === "queued" || which === "options"
      ? []
      : rowsAfter(keyspace.database(db).rows, cursor, count + 1);
  const records = keyspace.locks.records.of(db);
  const locks = which === "held" ? [] : rowsAfter(records, cursor, count + 1);
  const page: Reply[] = [];
  let last = cursor;
  let examined = 0;
  let nextItem = 0;
  let nextLock = 0;
  for (; examined < count; examined += 1) {
    const item = items[nextItem];
    const record = locks[nextLock];
    if (Math.min(item?.row ?? Infinity, record?.row ?? Infinity) > through) {
      last = through;
      break;
    }
    if (item !== undefined && (record === undefined || item.row < record.row)) {
      nextItem += 1;
      last = item.row;
      const lock = lockOf(item);
      const isListedElsewhere =
        which === "all" && lock !== null && lock.row !== 0 && lock.row < item.row;
      if (!isListedElsewhere && !keyspace.isGone(item)) {
        examined += appendIfMatching(keyspace, operation, { item, lock }, page);
      }
    } else if (record !== undefined) {
      nextLock += 1;
      last = record.row;
      const { item: lockItem, queue } = record;
      const isListedElsewhere = which === "all" && lockItem !== null && lockItem.row < record.row;
      const isRelevant =
        which === "options"
          ? record.options !== NO_OPTIONS
          : queue !== null || (lockItem !== null && which === "all");
      if (!isListedElsewhere && isRelevant) {
        examined += appendIfMatching(keyspace, operation, { item: lockItem, lock: record }, page);
      }
    } else {
      break;
    }
  }
  keyspace.work.meter(8 * (items.length + locks.length + examined));
  const isOver = nextItem >= items.length && nextLock >= locks.length;
  return [isOver ? 0 : last, page];
}

/** Appends the lock to the page if it matches the filters. Returns the number of its holders beyond the first. */
function appendIfMatching(
  keyspace: Keyspace,
  { match, owner, which }: LockListOperation,
  { item, lock }: { readonly item: Item | null; readonly lock: Lock | null },
  page: Reply[],
): number {
  if (item !== null && isRedlockDatabase(item.db) && !isPortLock(item)) return 0;
  const holders = holderCount(item);
  // A counter is listed only if requests are queued for its key.
  const isUnused = holders === 0 && (which === "held" || (lock?.queue ?? null) === null);
  if (which !== "options" && (isUnused || isDataCollection(item))) return 0;
  const key = item?.key ?? lock?.key ?? "";
  if (match !== null && !matchesGlob(match, key, keyspace.work)) return 0;
  if (owner !== null) {
    const isHolder = which !== "queued" && modeOfOwner(item, owner) !== null;
    if (!isHolder && (which === "held" || !waits(lock, owner))) return 0;
  }
  page.push(map([["key", key], ...infoOf(keyspace, item, lock)]));
  return Math.max(0, holders - 1);
}

function waits(lock: Lock | null, owner: string): boolean {
  return (lock?.queue?.of(owner).length ?? 0) > 0;
}

function rowsAfter<T extends { readonly row: number }>(
  rows: RowList<T>,
  cursor: number,
  count: number,
): T[] {
  const found: T[] = [];
  rows.visitAfter(cursor, (one) => {
    found.push(one);
    return found.length < count;
  });
  return found;
}
