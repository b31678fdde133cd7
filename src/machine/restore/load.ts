/**
 * Writes the records of a copy into a group. Nothing is overwritten, so loading a record twice has no further effect.
 *
 * Locks are granted again instead of being imported with their tokens. An owner that repeats its request receives its
 * current token [L4], and an old token could be lower than one that the lost cluster issued after the copy [R2].
 */
import type { Millis } from "../../base/ids.ts";
import { REDLOCK_LOCKS_DATABASE } from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import { isError, OK } from "../../base/reply.ts";
import { COPY_TOO_LARGE, NOT_A_LOADED_RECORD } from "../error-replies.ts";
import { adoptSecrets } from "../history/secrets.ts";
import { Hash } from "../keyspace/hash.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { CONTENTS } from "../keyspace/value-decoder.ts";
import { grantLock, setGrantLease } from "../locks/grant.ts";
import { isRecordDatabase, isRedlockDatabase, isTenantDatabase } from "../namespace.ts";
import type { OperationHost } from "../operations/definition.ts";
import { COMMON } from "../script/script-cache.ts";
import { bytesOf } from "../state-bytes.ts";
import { findTenant, writeTenant } from "../access/tenants.ts";
import { findUser, writeUser } from "../access/users.ts";
import type { LoadedKey, LoadedRecord } from "./fields.ts";
import { loadedRecord, TTL_MS_MAX } from "./fields.ts";
import { afterRestore } from "../migration/state.ts";

/**
 * Returns OK, or the error for the first record that cannot be loaded. The group must own the slots of the keys. The
 * limits of tenants are not checked, because their keys were within the limits when they were written.
 */
export function loadRecords(
  keyspace: Keyspace,
  records: readonly LoadedRecord[],
  host: Pick<OperationHost, "loadScript">,
): Reply {
  if (!records.every((record) => isLoadable(keyspace, record))) return NOT_A_LOADED_RECORD;
  for (const record of records) {
    if (record.type === "script") {
      const { body, owner } = record;
      const sha = keyspace.hashes.sha1(body);
      const reply = host.loadScript({ kind: "script-load", sha, body, tenant: owner });
      if (isError(reply)) return reply;
    } else if (record.type === "user" || record.type === "tenant") {
      const [find, write] =
        record.type === "user" ? [findUser, writeUser] : [findTenant, writeTenant];
      const fields = Hash.from(record.fields)?.fields;
      if (fields === undefined || find(keyspace, record.name) !== null) continue;
      write(keyspace, record.name, record.type === "tenant" ? afterRestore(fields) : fields);
    } else if (record.type === "secrets") {
      adoptSecrets(keyspace.documents, record.secrets);
    } else if (record.type === "options") {
      const { db, key, limit, policy, maxTtlMs, delayMs, maxWaiters } = record;
      const { locks } = keyspace;
      if (locks.find(db, key) === null && !fits(keyspace, record)) return COPY_TOO_LARGE;
      locks.setOptions(locks.lockFor(db, key), { limit, policy, maxTtlMs, delayMs, maxWaiters });
    } else if (keyspace.lookup(record.db, record.key) === null) {
      if (!fits(keyspace, record)) return COPY_TOO_LARGE;
      loadKey(keyspace, record);
    }
  }
  return OK;
}

function fits({ limits }: Keyspace, record: LoadedKey): boolean {
  return limits.checkGrowth(bytesOf(0, loadedRecord.size?.(record) ?? 0)) === null;
}

/** Records come from a client, so this must reject everything that would violate an invariant of the keyspace. */
function isLoadable(keyspace: Keyspace, record: LoadedRecord): boolean {
  if (record.type === "script") return record.owner === COMMON || isTenantDatabase(record.owner);
  if (record.type === "secrets") return keyspace.ownership.group === 0;
  if (record.type === "user") return (Hash.from(record.fields)?.size ?? 0) > 0;
  if (record.type === "tenant") {
    const db = Number(Hash.from(record.fields)?.fields.get("database"));
    return Number.isInteger(db) && isTenantDatabase(db);
  }
  const { db, key } = record;
  if (isRecordDatabase(db) || db === REDLOCK_LOCKS_DATABASE) return false;
  if (!keyspace.ownership.owns(db, key)) return false;
  if (record.type === "options") return true;
  if (record.type !== "holders") {
    if (record.ttlMs > TTL_MS_MAX || (record.ttlMs !== 0 && isRedlockDatabase(db))) return false;
    if (record.type === "leased-hash") {
      const { fields } = record;
      return (
        fields.length > 0 &&
        !isRedlockDatabase(db) &&
        fields.every(({ ttlMs }) => ttlMs <= TTL_MS_MAX)
      );
    }
    if (record.type !== "collection") return true;
    return record.texts.length > 0 && CONTENTS[record.content](record.texts) !== null;
  }
  const { mode, limit, holders } = record;
  if (isRedlockDatabase(db) || (mode === "permits") !== limit > 0) return false;
  if (mode === "exclusive" ? holders.length !== 1 : holders.length === 0) return false;
  return holders.every(
    ({ ttlMs, permits, holds }) => ttlMs <= TTL_MS_MAX && permits > 0 && holds > 0,
  );
}

function loadKey(keyspace: Keyspace, record: Exclude<LoadedKey, { type: "options" }>): void {
  const { db, key } = record;
  if (record.type === "holders") {
    grantToHolders(keyspace, record);
    return;
  }
  const deadlineMs = deadlineOf(keyspace, record.ttlMs);
  if (record.type === "lock" || record.type === "plain") {
    const isPlain = record.type === "plain" && keyspace.plainKeys.isPlainWrite(record, null);
    keyspace.create(db, key, record.value, deadlineMs, record.client, isPlain);
  } else if (record.type === "data") {
    keyspace.writeData({ db, key, item: null }, record.value, deadlineMs);
  } else if (record.type === "leased-hash") {
    const hash = new Hash();
    for (const { field, value, ttlMs } of record.fields) {
      hash.put(field, value);
      hash.setLease(
        field,
        ttlMs === 0 ? null : { deadlineMs: keyspace.nowMs + ttlMs, lengthMs: ttlMs },
      );
    }
    keyspace.createContent(db, key, hash, deadlineMs);
  } else {
    const content = CONTENTS[record.content](record.texts);
    if (content !== null) keyspace.createContent(db, key, content, deadlineMs);
  }
}

function grantToHolders(
  keyspace: Keyspace,
  { db, key, mode, limit, holders }: Extract<LoadedKey, { type: "holders" }>,
): void {
  const { locks } = keyspace;
  if (limit > 0) {
    const lock = locks.lockFor(db, key);
    locks.change(lock);
    lock.limit = limit;
  }
  for (const { owner, ttlMs, permits, holds, delayMs, data, client } of holders) {
    const grant = grantLock(keyspace, db, key, {
      ...{ session: "", node: 0, boot: 0, request: 0, address: client },
      ...{ owner, ttlMs, mode, permits, delayMs, data, reentrant: false, bind: false },
    });
    // A MAXTTL that was set after the original grant must not shorten the lease.
    setGrantLease(keyspace, grant, deadlineOf(keyspace, ttlMs));
    if (grant.holder === null) continue;
    locks.holders.change(grant.holder);
    grant.holder.holds = holds;
  }
}

function deadlineOf({ nowMs }: Keyspace, ttlMs: Millis): Millis {
  return ttlMs === 0 ? 0 : nowMs + ttlMs;
}
