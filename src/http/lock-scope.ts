/** Decides which databases and tenants a request for several locks covers. */
import type { FastifyRequest } from "fastify";
import { DATABASES } from "../base/limits.ts";
import type { ServerPort } from "../commands/server-port.ts";
import { isTenantDatabase, shownDatabase } from "../machine/namespace.ts";
import { databaseOf, type TenantRecord } from "../machine/access/tenants.ts";
import { isClosed, migrationOf } from "../machine/migration/state.ts";
import { seesAllTenants, selectableDatabases } from "./login.ts";
import { problemOf, ProblemError } from "./problem.ts";

export interface Scope {
  /** The internal numbers of the databases, including those of `tenants`, in ascending order. */
  readonly databases: readonly number[];
  /** The names of the tenants that `allTenants` adds, by database. */
  readonly tenants: ReadonlyMap<number, string>;
}

export interface ScopeQuery {
  readonly db?: number;
  readonly allTenants?: boolean;
}

/** `db` is the database that the request has selected. The scope has only namespaces that the user may see. */
export function scopeOf(
  request: FastifyRequest,
  query: ScopeQuery,
  server: ServerPort,
  db: number,
): Scope {
  const isOne = query.db !== undefined || isTenantDatabase(db);
  const hasTenants = !isOne && query.allTenants === true && seesAllTenants(request, server);
  const foreign = isTenantDatabase(db) ? null : server.foreign.databaseError(db);
  if (foreign !== null && !hasTenants) {
    // A cluster that was split off has only tenants. Its administrator has reached the right cluster, but must name
    // one.
    const problem = problemOf(foreign);
    const advice = "all locks of this cluster belong to tenants, so choose a tenant (?tenant=name)";
    throw new ProblemError({ ...problem, detail: `${advice}; ${problem.detail}` });
  }
  const tenants = new Map(
    (hasTenants ? server.tenants.records() : [])
      .filter(([name]) => server.foreign.tenantError(name) === null)
      .filter(([, record]) => !isInRedis(record))
      .map(([name, record]) => [databaseOf(record), name]),
  );
  const own = isOne ? [db] : foreign === null ? selectableDatabases(request, server) : [];
  return { databases: [...own, ...tenants.keys()].sort((a, b) => a - b), tenants };
}

/** A closed tenant would fail the request for all others. The keys that it may still have are no locks. */
function isInRedis(record: TenantRecord): boolean {
  const migration = migrationOf(record);
  return migration !== null && isClosed(migration) && migration.phase !== "leaving-paxlock";
}

/** Leaves out the empty databases. The first one always stays, so that a command checks the user's permissions. */
export function inUse(scope: Scope, server: ServerPort): Scope {
  const groups = server.groupStatistics();
  const isUsed = (db: number): boolean => {
    if (db < DATABASES) return groups.some(({ keyspace }) => keyspace.has(db));
    const { locks, waiters } = server.tenants.usage(db);
    return locks + waiters > 0;
  };
  return { ...scope, databases: scope.databases.filter((db, index) => index === 0 || isUsed(db)) };
}

/** Returns the fields that tell a client where a lock is. */
export function placeOf({ tenants }: Scope, db: number): { db: number; tenant?: string } {
  const tenant = tenants.get(db);
  return tenant === undefined ? { db: shownDatabase(db) } : { db: 0, tenant };
}
