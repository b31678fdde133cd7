/** Brings a group and its keys up to a step that group 0 has decided. */
import type { Millis } from "../../base/ids.ts";
import { findTenant, waitersOf, writeTenant } from "../access/tenants.ts";
import { Hash } from "../keyspace/hash.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { endWaitUngranted } from "../locks/end-wait-ungranted.ts";
import { isNxRequest } from "../locks/polling/nx-request.ts";
import type { Migration } from "./state.ts";
import { migrationOf, withMigration } from "./state.ts";

/** [T1] Stores a step of the tenant with this name and ID, unless the group has that step or a later one. */
export function adoptMigration(
  keyspace: Keyspace,
  { name, id }: { readonly name: string; readonly id: string },
  migration: Migration,
): void {
  const record = findTenant(keyspace, name);
  if (record?.get("id") !== id || migration.step <= (migrationOf(record)?.step ?? 0)) return;
  writeTenant(keyspace, name, withMigration(record, migration));
  enforce(keyspace, name);
}

/** [T3] Call this after slots have arrived from a group with these tenant records. The later step applies to all keys. */
export function mergeMigrations(
  keyspace: Keyspace,
  tenants: readonly (readonly [name: string, fields: Iterable<readonly [string, string]>])[],
): void {
  for (const [name, fields] of tenants) {
    const record = new Map(fields);
    const theirs = migrationOf(record);
    const own = keyspace.migrations.byTenant.get(name);
    if ((theirs?.step ?? 0) < (own?.step ?? 0)) enforce(keyspace, name);
    else if (theirs !== null)
      adoptMigration(keyspace, { name, id: record.get("id") ?? "" }, theirs);
  }
}

/** Applies the effects of the group's current step to the tenant's waiters and keys. */
export function enforce(keyspace: Keyspace, name: string): void {
  const { byTenant, closed } = keyspace.migrations;
  const { db = 0, floorMs = 0 } = byTenant.get(name) ?? {};
  const error = closed.get(db);
  if (error !== undefined) {
    // For a polling client, nil only says that the lock was taken.
    for (const waiter of waitersOf(keyspace, db))
      endWaitUngranted(keyspace, waiter, isNxRequest(waiter) ? null : error, "cancelled");
  }
  if (floorMs > 0) raiseLeases(keyspace, db, keyspace.nowMs + floorMs);
}

/** A lease that has ended stays ended. */
function raiseLeases(keyspace: Keyspace, db: number, leastMs: Millis): void {
  const isShort = (deadlineMs: Millis): boolean =>
    deadlineMs !== 0 && deadlineMs >= keyspace.nowMs && deadlineMs < leastMs;
  keyspace.databaseIfInUse(db)?.rows.visitAfter(0, (item) => {
    if (keyspace.isGone(item)) return true;
    if (isShort(item.deadlineMs)) keyspace.extend(item, leastMs);
    const { content } = item;
    if (!(content instanceof Hash) || content.leases === null) return true;
    // Sorted, because the order of the leases can differ between replicas.
    const short = [...content.leases.all].filter(([, { deadlineMs }]) => isShort(deadlineMs));
    for (const [field, { lengthMs }] of short.sort(([a], [b]) => (a < b ? -1 : 1)))
      keyspace.changeContent(item, content.setLease(field, { deadlineMs: leastMs, lengthMs }));
    return true;
  });
}
