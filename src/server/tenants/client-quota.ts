/**
 * Divides `maxclients` among tenants.
 *
 * A connection's tenant is known only after login, so the tenant's share is checked then. When the node is
 * full, the oldest unauthenticated connection is closed to make room for a new one.
 */
import { isWithinShare } from "../../base/fair-share.ts";
import { RESERVED_CLIENTS_MAX, RESERVED_CLIENTS_PARTS } from "../../base/limits.ts";
import { isTenantDatabase } from "../../machine/namespace.ts";

export class ClientQuota {
  /** Ids of the connections that have not logged in, oldest first. */
  readonly #anonymous = new Set<number>();
  /** For every other connection, the database of its tenant, or 0. RESET does not change it. */
  readonly #databases = new Map<number, number>();
  /** The number of connections by database. */
  readonly #counts = new Map<number, number>();

  /** The number of connections that count against `maxclients`. */
  get size(): number {
    return this.#anonymous.size + this.#databases.size;
  }

  /** The number of connections that have not logged in. */
  get anonymous(): number {
    return this.#anonymous.size;
  }

  /** False for an in-process client. */
  has(id: number): boolean {
    return this.#anonymous.has(id) || this.#databases.has(id);
  }

  opened(id: number, isLoggedIn: boolean): void {
    if (isLoggedIn) this.#assign(id, 0);
    else this.#anonymous.add(id);
  }

  closed(id: number): void {
    this.#anonymous.delete(id);
    const db = this.#databases.get(id);
    if (db === undefined) return;
    this.#databases.delete(id);
    this.#counts.set(db, this.#countOf(db) - 1);
  }

  /**
   * Counts a connection for the tenant with database `db`, or for no tenant. Returns false and changes nothing if the
   * tenant has used up its share.
   */
  logIn(id: number, db: number, maxClients: number): boolean {
    const before = this.#databases.get(id);
    if (before === db || (before === undefined && !this.#anonymous.has(id))) return true;
    const others = this.#databases.size - (before === undefined ? 0 : 1);
    const reserved = Math.min(RESERVED_CLIENTS_MAX, Math.ceil(maxClients / RESERVED_CLIENTS_PARTS));
    const free = maxClients - reserved - others;
    if (isTenantDatabase(db) && !isWithinShare(this.#countOf(db), free)) return false;
    this.closed(id);
    this.#assign(id, db);
    return true;
  }

  /** Removes the oldest connection that has not logged in and returns its id. The caller must close it. */
  evictAnonymous(): number | null {
    const [oldest = null] = this.#anonymous;
    if (oldest !== null) this.#anonymous.delete(oldest);
    return oldest;
  }

  #assign(id: number, db: number): void {
    this.#databases.set(id, db);
    this.#counts.set(db, this.#countOf(db) + 1);
  }

  #countOf(db: number): number {
    return this.#counts.get(db) ?? 0;
  }
}
