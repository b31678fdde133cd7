/** The apply functions of SCAN, KEYS, DBSIZE, RANDOMKEY, FLUSHDB and FLUSHALL, which work on whole databases. */
import { keySlot } from "../../base/slots/key-slots.ts";
import { DATABASES } from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import { OK } from "../../base/reply.ts";
import type { OperationOf, ScanOperation } from "../operation.ts";
import { matchesGlob } from "./glob.ts";
import { typeOf } from "./key-operations.ts";
import type { Keyspace } from "./keyspace.ts";

/** The random number `pick` is below this value. */
const PICK_RANGE = 2 ** 32;

/** The steps for starting a scan and building its reply. */
const SCAN_STEPS = 300;

/**
 * Runs one step of SCAN. A key that exists throughout the scan is returned exactly once, because it keeps
 * its row id. A key that is created or deleted during the scan may or may not be returned.
 */
export function scan(keyspace: Keyspace, operation: ScanOperation): Reply {
  const { rows } = keyspace.database(operation.db);
  const keys: string[] = [];
  let examined = 0;
  let last = operation.cursor;
  let next = 0;
  rows.visitAfter(operation.cursor, (item) => {
    if (operation.through !== undefined && item.row > operation.through) {
      next = operation.through;
      return false;
    }
    if (examined >= operation.count) {
      next = last;
      return false;
    }
    examined += 1;
    last = item.row;
    if (keyspace.isGone(item)) return true;
    if (operation.type !== null && operation.type !== typeOf(item)) return true;
    const { match } = operation;
    if (match === null || matchesGlob(match, item.key, keyspace.work)) keys.push(item.key);
    return true;
  });
  keyspace.scanned += examined;
  keyspace.work.discountSearch(examined);
  keyspace.work.meter(SCAN_STEPS);
  return [next, keys];
}

/** As in Redis, DBSIZE counts expired keys until they are removed. */
export function databaseSize(keyspace: Keyspace, operation: OperationOf<"dbsize">): Reply {
  return keyspace.database(operation.db).size;
}

/** RANDOMKEY picks every key with equal probability. */
export function randomKey(keyspace: Keyspace, operation: OperationOf<"randomkey">): Reply {
  const { rows } = keyspace.database(operation.db);
  if (rows.size === 0) return null;
  return rows.at(Math.floor((operation.pick / PICK_RANGE) * rows.size)).key;
}

export function flush(keyspace: Keyspace, operation: OperationOf<"flush">): Reply {
  const { history, ownership } = keyspace;
  const { journal } = keyspace.undo;
  // A command is sent to every group, and the owner of one fixed slot records it. A script or transaction runs in one group.
  if (history.isOn && (journal !== null || ownership.slots.has(keySlot(operation.db ?? 0, "")))) {
    history.recordAction(operation.db === null ? "FLUSHALL" : "FLUSHDB", operation.db ?? 0);
  }
  if (operation.db !== null) keyspace.flush(operation.db);
  else for (let db = 0; db < DATABASES; db += 1) keyspace.flush(db);
  return OK;
}
