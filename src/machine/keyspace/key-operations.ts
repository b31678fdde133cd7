/** Keys as such: DEL, EXISTS, TYPE, TOUCH, RENAME, COPY, OBJECT. */
import type { Reply } from "../../base/reply.ts";
import { OK, status } from "../../base/reply.ts";
import { Digest } from "../digest.ts";
import { NO_SUCH_KEY, SAME_OBJECT, WRONG_TYPE } from "../error-replies.ts";
import { inOrder, hasSharedHolders, isNoString, lockOf } from "../locks/lock-facts.ts";
import type {
  ConditionalDeleteOperation,
  CopyOperation,
  KeyOperation,
  KeysOperation,
  RenameOperation,
} from "../operation.ts";
import { parseInteger } from "./integers.ts";
import type { Item } from "./item.ts";
import { sizeOf } from "./item.ts";
import type { Keyspace } from "./keyspace.ts";
import { scanError } from "./list.ts";
import { holds, isTaken } from "./string-operations.ts";
import { FEATURES } from "../feature-level.ts";

/** DEL, UNLINK. */
export function deleteKeys(keyspace: Keyspace, operation: KeysOperation): Reply {
  let count = 0;
  for (const key of operation.keys) {
    const item = keyspace.lookup(operation.db, key);
    if (item === null) continue;
    keyspace.remove(item);
    count += 1;
  }
  return count;
}

/** DELEX, DELIFEQ. */
export function deleteIf(keyspace: Keyspace, operation: ConditionalDeleteOperation): Reply {
  const item = keyspace.lookup(operation.db, operation.key);
  if (operation.when !== "always" && isNoString(item)) return WRONG_TYPE;
  if (item === null || !holds(operation.when, item.value, operation.compare)) return 0;
  keyspace.remove(item);
  return 1;
}

/** EXISTS and TOUCH: how many are there; a key named twice counts twice. */
export function countPresent(keyspace: Keyspace, operation: KeysOperation): Reply {
  let count = 0;
  for (const key of operation.keys) if (exists(keyspace, operation.db, key)) count += 1;
  return count;
}

/**
 * True when a key is there. A script may ask in order to take it by a plain SET, as Redlock's does: it is
 * told so of a key that is kept for others, too, as SET NX would be [L2]. Who only looks sees what is there.
 */
export function exists(keyspace: Keyspace, db: number, key: string): boolean {
  if (keyspace.lookupForRead(db, key) !== null) return true;
  return keyspace.inScript && keyspace.locks.isReserved(db, key);
}

/** A version that changes with each write of a key, for WATCH; empty where there is no key. */
export function versionOf(keyspace: Keyspace, db: number, key: string): string {
  const item = keyspace.lookup(db, key);
  if (item === null) return "";
  const { row, tokenEpoch, tokenCounter, deadlineMs, writtenMs, sinceMs } = item;
  const digest = new Digest();
  // A move gives a key another row and shifts its times; the token is its own in any group.
  const mayMove = keyspace.level >= FEATURES.moves;
  const numbers = mayMove
    ? [tokenEpoch, tokenCounter, deadlineMs === 0 ? -1 : deadlineMs - sinceMs, writtenMs - sinceMs]
    : [row, tokenEpoch, tokenCounter, deadlineMs, writtenMs];
  for (const number of numbers) {
    digest.addNumber(number);
  }
  // Waiters for a lock do not change it.
  const { exclusiveHolder = null, sharedHolders = null } = lockOf(item) ?? {};
  for (const holder of [
    ...(exclusiveHolder === null ? [] : [exclusiveHolder]),
    ...inOrder(sharedHolders ?? new Map()),
  ]) {
    digest.addNumber(mayMove ? holder.tokenCounter : holder.row);
    digest.addNumber(holder.version);
  }
  return digest.toString();
}

const NONE = status("none");

/** TYPE. */
export function type(keyspace: Keyspace, operation: KeyOperation): Reply {
  const item = keyspace.lookupForRead(operation.db, operation.key);
  if (item === null) return NONE;
  return status(typeOf(item));
}

/** The name of an item's type. */
export function typeOf(item: Item): string {
  return item.content?.type ?? (hasSharedHolders(item) ? "lock" : "string");
}

/** RENAME, RENAMENX. */
export function rename(keyspace: Keyspace, operation: RenameOperation): Reply {
  const { db, key, newKey, onlyIfNone } = operation;
  const item = keyspace.lookup(db, key);
  if (item === null) return NO_SUCH_KEY;
  if (hasSharedHolders(item)) return WRONG_TYPE;
  if (key === newKey) return onlyIfNone ? 0 : OK;
  if (onlyIfNone && isTaken(keyspace, db, newKey)) return 0;
  const target = keyspace.lookup(db, newKey);
  const refusal = target === null ? keyspace.limits.checkRename(item, newKey) : null;
  if (refusal !== null) return refusal;
  keyspace.displace(item);
  place(keyspace, { db, key: newKey, target, from: item });
  keyspace.notifyKeyEvent("g", "rename_from", item);
  keyspace.notifyKeyEvent("g", "rename_to", { db, key: newKey });
  return onlyIfNone ? 1 : OK;
}

/** COPY. */
export function copy(keyspace: Keyspace, operation: CopyOperation): Reply {
  const { db, key, newDb, newKey } = operation;
  if (db === newDb && key === newKey) return SAME_OBJECT;
  const item = keyspace.lookup(db, key);
  if (item === null) return 0;
  if (hasSharedHolders(item)) return WRONG_TYPE;
  if (!operation.replace && isTaken(keyspace, newDb, newKey)) return 0;
  const target = keyspace.lookup(newDb, newKey);
  const { value, deadlineMs, content } = item;
  const refusal =
    scanError(keyspace, content?.size ?? 0) ??
    keyspace.limits.checkValue(newDb, newKey, target, sizeOf(item));
  if (refusal !== null) return refusal;
  const from = { value, deadlineMs, content: content?.copy() ?? null };
  place(keyspace, { db: newDb, key: newKey, target, from });
  keyspace.notifyKeyEvent("g", "copy_to", { db: newDb, key: newKey });
  return 1;
}

/** The target of RENAME and COPY is granted anew, whatever it held before. */
function place(
  keyspace: Keyspace,
  to: {
    readonly db: number;
    readonly key: string;
    readonly target: Item | null;
    readonly from: Pick<Item, "value" | "deadlineMs" | "content">;
  },
): void {
  const { value, deadlineMs, content } = to.from;
  if (content !== null) {
    if (to.target !== null) keyspace.displace(to.target);
    keyspace.createContent(to.db, to.key, content, deadlineMs);
  } else if (to.target === null) keyspace.create(to.db, to.key, value, deadlineMs);
  else keyspace.update(to.target, value, deadlineMs, true);
}

/** The longest value Redis keeps in one allocation with its header. */
const EMBEDDED_BYTES_MAX = 44;

/** Below this, Redis shares the objects of small integers and reports a reference count for ever. */
const SHARED_INTEGERS = 10_000;
const SHARED_REFERENCES = 2_147_483_647;

/** OBJECT ENCODING, by the value alone (Redis also remembers that a value was appended to). */
export function objectEncoding(keyspace: Keyspace, operation: KeyOperation): Reply {
  const item = keyspace.lookup(operation.db, operation.key);
  if (item === null) return null;
  if (item.content !== null) return item.content.encoding;
  if (hasSharedHolders(item)) return "raw";
  if (parseInteger(item.value) !== null) return "int";
  return item.value.length <= EMBEDDED_BYTES_MAX ? "embstr" : "raw";
}

/** OBJECT REFCOUNT. */
export function objectReferenceCount(keyspace: Keyspace, operation: KeyOperation): Reply {
  const item = keyspace.lookup(operation.db, operation.key);
  if (item === null) return null;
  const value = parseInteger(item.value);
  return value !== null && value >= 0 && value < SHARED_INTEGERS ? SHARED_REFERENCES : 1;
}

/** OBJECT IDLETIME in seconds since the last *write*: reads do not pass through the log. */
export function objectIdleTime(keyspace: Keyspace, operation: KeyOperation): Reply {
  const item = keyspace.lookup(operation.db, operation.key);
  if (item === null) return null;
  return Math.floor(Math.max(0, keyspace.nowMs - item.writtenMs) / 1000);
}
