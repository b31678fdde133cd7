/** The migrations in a group's tenant records, decoded on demand. */
import { TENANTS_DATABASE } from "../../base/limits.ts";
import type { ErrorReply } from "../../base/reply.ts";
import { tenantClosed } from "../error-replies.ts";
import type { Database } from "../keyspace/database.ts";
import { Hash } from "../keyspace/hash.ts";
import type { TenantMigration } from "./state.ts";
import { isClosed, migrationOf } from "./state.ts";

export class Migrations {
  readonly #host: { databaseIfInUse(db: number): Database | null };
  #byTenant: ReadonlyMap<string, TenantMigration> | null = null;
  #closed: ReadonlyMap<number, ErrorReply> | null = null;

  constructor(host: { databaseIfInUse(db: number): Database | null }) {
    this.#host = host;
  }

  get byTenant(): ReadonlyMap<string, TenantMigration> {
    return (this.#byTenant ??= this.#decode());
  }

  /** The errors of the closed tenants, by database. */
  get closed(): ReadonlyMap<number, ErrorReply> {
    return (this.#closed ??= this.#findClosed());
  }

  /** Must be called when a tenant record may have changed. */
  invalidate(): void {
    this.#byTenant = this.#closed = null;
  }

  #findClosed(): ReadonlyMap<number, ErrorReply> {
    const closed = [...this.byTenant].filter(([, migration]) => isClosed(migration));
    return new Map(closed.map(([name, { db, phase }]) => [db, tenantClosed(name, phase)]));
  }

  #decode(): ReadonlyMap<string, TenantMigration> {
    const all = new Map<string, TenantMigration>();
    this.#host.databaseIfInUse(TENANTS_DATABASE)?.rows.visitAfter(0, ({ key, content }) => {
      if (!(content instanceof Hash)) return true;
      const { fields } = content;
      const migration = migrationOf(fields);
      const [db, id = ""] = [Number(fields.get("database")), fields.get("id")];
      if (migration !== null) all.set(key, { ...migration, db, id });
      return true;
    });
    return all;
  }
}
