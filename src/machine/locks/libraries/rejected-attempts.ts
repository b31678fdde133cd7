/**
 * Records a `rejected` event when a library's acquire script finds the lock taken. Such a script only reads the key, so
 * the attempt would otherwise leave no trace.
 */
import type { Reply } from "../../../base/reply.ts";
import type { Keyspace } from "../../keyspace/keyspace.ts";
import type { EvalOperation } from "../../operation.ts";
import type { Acquisition } from "../../script/libraries/library.ts";
import { modeOfOwner } from "../lock-holders.ts";
import { layoutOf } from "./collection-layouts.ts";

/** Call this after the script has run as part of a log entry, unless it is rolled back. The holders must be up to date. */
export function reportRejection(
  keyspace: Keyspace,
  { db, keys, args }: EvalOperation,
  acquisition: Acquisition,
  reply: Reply,
): void {
  const named = args[acquisition.owner];
  if (named === undefined) return;
  const { type, mode } = acquisition;
  for (const key of type === "string" ? keys : keys.slice(0, 1)) {
    const item = keyspace.database(db).get(key) ?? null;
    const isFree = item === null ? !keyspace.locks.isReserved(db, key) : keyspace.isGone(item);
    // A fair lock can reject an owner even while it is free.
    if (type === "string" && isFree) continue;
    const owner = (item?.content && layoutOf(item.content)?.ownerOf(named)) ?? named;
    const held = modeOfOwner(item, owner);
    if (held === "exclusive" || held === mode) continue;
    const ttlMs = Math.max(0, Math.floor(Number(args[acquisition.ttl])));
    const request = { owner, mode, ttlMs: Number.isSafeInteger(ttlMs) ? ttlMs : 0 };
    keyspace.locks.notifier.rejectedAttempt({ db, key }, request, reply);
  }
}
