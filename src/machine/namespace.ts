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
  REDLOCK_LOCKS_DATABASE,
  TENANTS_DATABASE,
  USERS_DATABASE,
} from "../base/limits.ts";

export function isTenantDatabase(db: number): boolean {
  return db >= FIRST_TENANT_DATABASE && db < REDLOCK_LOCKS_DATABASE;
}

/** Returns `db` if it belongs to a tenant, and otherwise 0, which represents all clients without a tenant. */
export function tenantOf(db: number): number {
  return isTenantDatabase(db) ? db : 0;
}

/** True for the databases that Redlock ports show. */
export function isRedlockDatabase(db: number): boolean {
  return db >= DATABASES && db < DATABASES + REDLOCK_DATABASES;
}

/** True for the databases that store users and tenants, which no client can select. */
export function isRecordDatabase(db: number): boolean {
  return db === USERS_DATABASE || db === TENANTS_DATABASE;
}

/**
 * Returns the database under which the lock events of `db` are reported. All Redlock databases map
 * to 0.
 */
export function listingDatabase(db: number): number {
  return isRedlockDatabase(db) || db === REDLOCK_LOCKS_DATABASE ? 0 : db;
}

/** True if both databases belong to the same tenant, or neither belongs to a tenant. */
export function isSameTenant(one: number, other: number): boolean {
  return one === other || (!isTenantDatabase(one) && !isTenantDatabase(other));
}

/** Returns the database number that clients see for an internal database. */
export function shownDatabase(db: number): number {
  return isTenantDatabase(db) || db === REDLOCK_LOCKS_DATABASE ? 0 : db;
}

/** The first character code above the byte range, so it cannot occur in a client's name. */
const FIRST_MARK = 0x100;

/** Adds the tenant prefix of `db`, if it has one, to a channel or key name. */
export function nameIn(db: number, name: string): string {
  return isTenantDatabase(db) ? String.fromCharCode(FIRST_MARK + db) + name : name;
}

/** Applies {@link nameIn} to each name. */
export function namesIn(db: number, names: readonly string[]): readonly string[] {
  return isTenantDatabase(db) ? names.map((name) => nameIn(db, name)) : names;
}

/** Returns the database of the tenant that a prefixed name belongs to, or 0 if the name has no prefix. */
export function ownerOf(name: string): number {
  const mark = name.charCodeAt(0);
  return mark >= FIRST_MARK ? mark - FIRST_MARK : 0;
}

/** Removes the tenant prefix from a name. */
export function bareName(name: string): string {
  return ownerOf(name) === 0 ? name : name.slice(1);
}

/** Builds the channel name for a notification, such as `__keyspace@0__:key`. */
export function eventChannel(kind: string, db: number, subject: string): string {
  return nameIn(db, `__${kind}@${shownDatabase(db)}__:${subject}`);
}
