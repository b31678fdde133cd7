/**
 * Separates the channel names and tracked keys of different tenants.
 *
 * Redis shares these names across databases. Inside a node, a tenant's names are prefixed with a character
 * that identifies the tenant's database. That character is outside the byte range, so no client can forge it.
 * The prefix is removed before a name is sent to a client.
 */
import {
  DATABASES,
  FIRST_TENANT_DATABASE,
  REDLOCK_DATABASES,
  TENANTS_DATABASE,
  USERS_DATABASE,
} from "../base/limits.ts";

/** True when a database is that of a tenant. */
export function isTenantDatabase(db: number): boolean {
  return db >= FIRST_TENANT_DATABASE;
}

/** True for the databases that Redlock ports show. */
export function isRedlockDatabase(db: number): boolean {
  return db >= DATABASES && db < DATABASES + REDLOCK_DATABASES;
}

/** True for the databases that store users and tenants, which no client can select. */
export function isRecordDatabase(db: number): boolean {
  return db === USERS_DATABASE || db === TENANTS_DATABASE;
}

/** True when both databases are of one tenant, or neither is of any. */
export function isSameTenant(one: number, other: number): boolean {
  return one === other || (!isTenantDatabase(one) && !isTenantDatabase(other));
}

/** The number by which its clients know a database. */
export function shownDatabase(db: number): number {
  return isTenantDatabase(db) ? 0 : db;
}

/** Names have one character per byte: the first that none has. */
const FIRST_MARK = 0x100;

/** A name as a client of the database gives it, for use among those of all. */
export function nameIn(db: number, name: string): string {
  return isTenantDatabase(db) ? String.fromCharCode(FIRST_MARK + db) + name : name;
}

/** {@link nameIn} for several. */
export function namesIn(db: number, names: readonly string[]): readonly string[] {
  return isTenantDatabase(db) ? names.map((name) => nameIn(db, name)) : names;
}

/** The database of the tenant that a name belongs to; 0 for everybody else's. */
export function ownerOf(name: string): number {
  const mark = name.charCodeAt(0);
  return mark >= FIRST_MARK ? mark - FIRST_MARK : 0;
}

/** The name as its clients know it. */
export function bareName(name: string): string {
  return ownerOf(name) === 0 ? name : name.slice(1);
}

/** The channel on which Redis tells of a database: `__keyspace@0__:key`. */
export function eventChannel(kind: string, db: number, subject: string): string {
  return nameIn(db, `__${kind}@${shownDatabase(db)}__:${subject}`);
}
