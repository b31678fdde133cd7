/**
 * Stores tenant records. `commands/access/tenant.ts` defines their fields.
 *
 * Group 0 holds the authoritative list of tenants. Every other group keeps a copy of each record to enforce
 * the limits.
 */
import { assert } from "../../base/assert.ts";
import { namespaceOf } from "../../base/slots/key-slots.ts";
import { FIRST_TENANT_DATABASE, TENANTS_DATABASE, TENANTS_MAX } from "../../base/limits.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { cancelWait } from "../locks/end-wait-ungranted.ts";
import type { Lock, Waiter } from "../locks/lock-records.ts";
import { NO_OPTIONS } from "../locks/lock-records.ts";
import { isTenantDatabase } from "../namespace.ts";
import type { ClusterRecord } from "./records.ts";
import { findRecord, recordNames, removeRecord, writeRecord } from "./records.ts";
import { keepingMigration, withoutPlan } from "../migration/state.ts";

export type TenantRecord = ClusterRecord;

export function findTenant(keyspace: Keyspace, name: string): TenantRecord | null {
  return findRecord(keyspace, TENANTS_DATABASE, name);
}

export function tenantNames(keyspace: Keyspace): readonly string[] {
  return recordNames(keyspace, TENANTS_DATABASE);
}

export function writeTenant(keyspace: Keyspace, name: string, record: TenantRecord): void {
  writeRecord(keyspace, TENANTS_DATABASE, name, record);
}

export function removeTenant(keyspace: Keyspace, name: string): boolean {
  return removeRecord(keyspace, TENANTS_DATABASE, name);
}

/** Returns the database number in a tenant's record. */
export function databaseOf(record: TenantRecord): number {
  const db = Number(record.get("database"));
  assert(isTenantDatabase(db), "a tenant has a database");
  return db;
}

/**
 * Returns an unused tenant database outside the `reserved` namespaces, or null if none is left. It
 * avoids the database of a just-deleted tenant, because a lagging node may still have connections
 * to it.
 */
export function freeDatabase(keyspace: Keyspace, reserved: readonly number[]): number | null {
  const taken = new Set(recordsOf(keyspace).map(([, record]) => databaseOf(record)));
  for (let index = 0; index < TENANTS_MAX; index += 1) {
    // Start the search at the token counter, which changes whenever a tenant record is written.
    const db = FIRST_TENANT_DATABASE + ((keyspace.tokenCounter + index) % TENANTS_MAX);
    if (!taken.has(db) && !reserved.includes(namespaceOf(db))) return db;
  }
  return null;
}

/**
 * Stores a copy of group 0's tenant record. A new or reassigned database is cleared first, so that
 * the tenant never sees another tenant's data.
 */
export function adoptTenant(keyspace: Keyspace, name: string, record: TenantRecord): void {
  const db = databaseOf(record);
  const id = record.get("id") ?? "";
  for (const [other, known] of recordsOf(keyspace)) {
    if (other !== name && databaseOf(known) === db) removeTenant(keyspace, other);
  }
  const own = findTenant(keyspace, name);
  if (own?.get("emptied") !== id) clearDatabase(keyspace, db);
  keyspace.quotas.limitsChanged(db);
  writeTenant(keyspace, name, new Map([...keepingMigration(record, own), ["emptied", id]]));
}

/** Clears a tenant's database and deletes its record. */
export function forgetTenant(keyspace: Keyspace, name: string): void {
  const record = findTenant(keyspace, name);
  if (record === null) return;
  clearDatabase(keyspace, databaseOf(record));
  removeTenant(keyspace, name);
}

/**
 * Clears a database completely, including the waiters and lock state, such as options, that FLUSHDB
 * keeps.
 */
export function clearDatabase(keyspace: Keyspace, db: number): void {
  const { locks } = keyspace;
  keyspace.flush(db);
  keyspace.quotas.forget(db);
  for (const waiter of waitersOf(keyspace, db)) cancelWait(keyspace, waiter);
  const records: Lock[] = [];
  locks.records.of(db).visitAfter(0, (lock) => {
    records.push(lock);
    return true;
  });
  for (const lock of records) {
    locks.setOptions(lock, NO_OPTIONS);
    lock.lastBreak = null;
    lock.revoke = null;
  }
}

/** Returns the queued lock requests of a database, and then its blocked pops. */
export function waitersOf({ locks }: Keyspace, db: number): readonly Waiter[] {
  const waiters: Waiter[] = [];
  for (const { rows } of [locks.waiters, locks.elements.waiters]) {
    rows.visitAfter(0, (waiter) => {
      if (waiter.lock.db === db) waiters.push(waiter);
      return true;
    });
  }
  return waiters;
}

/** Returns the names and fields of all tenants, as they accompany moving slots. */
export function tenantCopies(
  keyspace: Keyspace,
): readonly (readonly [string, readonly (readonly [string, string])[]])[] {
  return recordsOf(keyspace).map(([name, record]) => [name, withoutPlan(record)]);
}

function recordsOf(keyspace: Keyspace): readonly (readonly [string, TenantRecord])[] {
  return tenantNames(keyspace).flatMap((name) => {
    const record = findTenant(keyspace, name);
    return record === null ? [] : [[name, record] as const];
  });
}
