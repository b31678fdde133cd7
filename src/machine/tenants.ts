/**
 * Stores tenant records. `commands/access/tenant.ts` defines their fields.
 *
 * Group 0 holds the authoritative list of tenants. Every other group keeps a copy of each record to enforce
 * the limits.
 */
import { assert } from "../base/assert.ts";
import { namespaceOf } from "../base/key-slots.ts";
import { FIRST_TENANT_DATABASE, TENANTS_DATABASE, TENANTS_MAX } from "../base/limits.ts";
import type { Keyspace } from "./keyspace/keyspace.ts";
import { endWaitUngranted } from "./locks/end-wait-ungranted.ts";
import type { Lock, Waiter } from "./locks/lock-records.ts";
import { NO_OPTIONS } from "./locks/lock-records.ts";
import { isTenantDatabase } from "./namespace.ts";
import type { ClusterRecord } from "./records.ts";
import { findRecord, recordNames, removeRecord, writeRecord } from "./records.ts";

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

/** The database of a tenant by its record. */
export function databaseOf(record: TenantRecord): number {
  const db = Number(record.get("database"));
  assert(isTenantDatabase(db), "a tenant has a database");
  return db;
}

/**
 * A database that no tenant has; null where there are as many as may be. It is none that was given up a moment ago, as
 * long as there are others: a node that is behind may still have connections to that. It is in none of the
 * `reserved` namespaces.
 */
export function freeDatabase(keyspace: Keyspace, reserved: readonly number[]): number | null {
  const taken = new Set(recordsOf(keyspace).map(([, record]) => databaseOf(record)));
  for (let index = 0; index < TENANTS_MAX; index += 1) {
    // Each record that is written takes a token.
    const db = FIRST_TENANT_DATABASE + ((keyspace.tokenCounter + index) % TENANTS_MAX);
    if (!taken.has(db) && !reserved.includes(namespaceOf(db))) return db;
  }
  return null;
}

/**
 * Takes over what group 0 has noted of a tenant. The database is emptied first if it was another one's, or is new: so
 * nothing is ever found in it that is not the tenant's own.
 */
export function adoptTenant(keyspace: Keyspace, name: string, record: TenantRecord): void {
  const db = databaseOf(record);
  const id = record.get("id") ?? "";
  for (const [other, known] of recordsOf(keyspace)) {
    if (other !== name && databaseOf(known) === db) removeTenant(keyspace, other);
  }
  if (findTenant(keyspace, name)?.get("emptied") !== id) clearDatabase(keyspace, db);
  writeTenant(keyspace, name, new Map([...record, ["emptied", id]]));
}

/** Empties the database of a tenant, and forgets the tenant. */
export function forgetTenant(keyspace: Keyspace, name: string): void {
  const record = findTenant(keyspace, name);
  if (record === null) return;
  clearDatabase(keyspace, databaseOf(record));
  removeTenant(keyspace, name);
}

/** Leaves nothing in a database: not even who waits, and what FLUSHDB leaves of locks, their options among it. */
export function clearDatabase(keyspace: Keyspace, db: number): void {
  const { locks } = keyspace;
  keyspace.flush(db);
  for (const { rows } of [locks.waiters, locks.elements.waiters]) {
    const waiters: Waiter[] = [];
    rows.visitAfter(0, (waiter) => {
      if (waiter.lock.db === db) waiters.push(waiter);
      return true;
    });
    for (const waiter of waiters) endWaitUngranted(keyspace, waiter, null, "cancelled");
  }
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

function recordsOf(keyspace: Keyspace): readonly (readonly [string, TenantRecord])[] {
  return tenantNames(keyspace).flatMap((name) => {
    const record = findTenant(keyspace, name);
    return record === null ? [] : [[name, record] as const];
  });
}
