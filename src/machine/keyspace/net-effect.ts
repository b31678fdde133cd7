/**
 * Recognises a release by the net effect of a script or transaction, whatever its text and the names of its keys.
 *
 * A *release* gives up a hold, and takes no more holds than it gives up. A hold is a string key, an element of a set or
 * sorted set, a hash field, or one count of an integer in a hash field. Lists and short-lived keys are *markers*, with
 * which libraries wake their waiters or recognise a repeated unlock. Changing these rules needs a feature level.
 */
import type { Millis } from "../../base/ids.ts";
import { isHelperCollection } from "../locks/libraries/library-keys.ts";
import { isLock } from "../locks/lock-facts.ts";
import type { Database } from "./database.ts";
import type { Item } from "./item.ts";
import { isDue } from "./item.ts";
import type { UndoRecord } from "./undo-journal.ts";
import type { ContentChange } from "./value-type.ts";

/** The longest TTL of a marker. It is below the usual default lease of 30 seconds. */
const MARKER_MS_MAX: Millis = 25_000;

/** The memory for the markers of one released lock. Their names usually contain the lock's name. */
const MARKER_BYTES = 2_048;
const MARKER_NAMES = 4;

const COUNT = /^\d{1,9}$/;

interface Keys {
  readonly level: number;
  readonly nowMs: Millis;
  database(db: number): Database;
}

function isShortLived(deadlineMs: Millis, nowMs: Millis): boolean {
  return deadlineMs !== 0 && deadlineMs - nowMs <= MARKER_MS_MAX;
}

/** Returns the memory that the journal's script or transaction may add for markers, or 0 if it is not a release. */
export function markerBytesMax(keys: Keys, records: readonly UndoRecord[]): number {
  let [holds, bytes] = [0, 0];
  for (const [{ key, content }, change] of holdChanges(keys, records)) {
    if (content?.type === "list" || isHelperCollection(key, keys.level)) continue;
    holds += change;
    if (change < 0) bytes += MARKER_BYTES + MARKER_NAMES * key.length;
  }
  return holds > 0 ? 0 : bytes;
}

/** Returns the lists and the keys that have lost holds, or nothing if the script or transaction is not a release. */
export function releasedKeysAndLists(keys: Keys, records: readonly UndoRecord[]): Set<Item> {
  const items = new Set<Item>();
  if (markerBytesMax(keys, records) === 0) return items;
  for (const [item, change] of holdChanges(keys, records)) if (change < 0) items.add(item);
  for (const record of records)
    if ("item" in record && record.item.content?.type === "list") items.add(record.item);
  return items;
}

/** True if the script or transaction has pushed one permit, and has changed nothing but that list. */
export function onlyReturnsPermit(records: readonly UndoRecord[]): boolean {
  const [push, ...others] = records.filter((record) => record.kind === "element");
  if (push?.change.isPermit !== true || others.length > 0) return false;
  return records.every((record) => "item" in record && record.item === push.item);
}

/** Returns the number of keys that were created in a database, less those that were deleted. */
export function addedKeys(db: number, records: readonly UndoRecord[]): number {
  let added = 0;
  for (const record of records) {
    if (record.kind === "created" && record.item.db === db) added += 1;
    else if (record.kind === "removed" && record.item.db === db) added -= 1;
  }
  return added;
}

/** Returns the change in the number of holds for each item. */
function holdChanges(keys: Keys, records: readonly UndoRecord[]): Map<Item, number> {
  const changes = new Map<Item, number>();
  const created = new Set<Item>();
  for (const record of records) {
    if (record.kind === "other" || record.kind === "flushed" || created.has(record.item)) continue;
    const { item } = record;
    const present = keys.database(item.db).get(item.key);
    const soFar = changes.get(item) ?? 0;
    if (record.kind === "created") {
      created.add(item);
      const mayBeLock = present === item && (item.content !== null || isLock(item));
      if (mayBeLock && !isShortLived(item.deadlineMs, keys.nowMs)) changes.set(item, 1);
    } else if (record.kind === "released") {
      changes.set(item, soFar - 1);
    } else if (record.kind === "element") {
      if (!record.isPurge) changes.set(item, soFar + addedHolds(record.change));
    } else if (record.kind === "removed" && present === undefined) {
      // The elements of an emptied collection have been counted already.
      if (!isDue(item, keys.nowMs) && item.content?.size !== 0) changes.set(item, -1);
    }
  }
  return changes;
}

/** Returns 1 if the change adds an element or raises a count, -1 for the opposite, and otherwise 0. */
export function addedHolds({ growth, ending, before, after }: ContentChange): number {
  if (ending === "expired") return 0;
  if (typeof before !== "string" || typeof after !== "string") return Math.sign(growth);
  return COUNT.test(before) && COUNT.test(after) ? Math.sign(Number(after) - Number(before)) : 0;
}
