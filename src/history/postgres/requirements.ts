/** Checks that a database and its user can hold the history, today and when the next partition is due. */
import { present } from "../../base/assert.ts";
import { newerSchemaError } from "../drivers.ts";
import { MIGRATIONS, SCHEMA_VERSION } from "./migrations.ts";
import type { RunStatement } from "./statement.ts";

export type Access = "read" | "write";

/** Names are quoted for use in SQL. */
interface Facts {
  readonly user: string;
  readonly database: string;
  readonly encoding: string;
  readonly isReadOnly: boolean;
  readonly mayCreateSchema: boolean;
  /** Null if the schema does not exist. */
  readonly mayUseSchema: boolean | null;
  /** An owner of history tables whose privileges the user lacks. */
  readonly otherOwner: string | null;
  /** The tables for which the user lacks a privilege. */
  readonly deniedTables: string | null;
}

const NEEDED = {
  read: { schema: ["USAGE"], tables: ["SELECT"] },
  write: { schema: ["USAGE", "CREATE"], tables: ["SELECT", "INSERT", "UPDATE", "DELETE"] },
} as const;

const TABLES = [
  "migrations",
  ...(MIGRATIONS.join("").match(/(?<=CREATE TABLE paxlock\.)\w+/g) ?? []),
];

/** Reads only the catalog, so it needs no privilege and waits for no table lock. */
const FACTS = `
  WITH tables AS (SELECT oid, relname, relowner FROM pg_class
    WHERE relnamespace = to_regnamespace('paxlock') AND relname = ANY ($1))
  SELECT quote_ident(current_user) AS "user", quote_ident(current_database()) AS database,
    current_setting('server_encoding') AS encoding,
    current_setting('transaction_read_only')::boolean AS "isReadOnly",
    has_database_privilege(current_database(), 'CREATE') AS "mayCreateSchema",
    (SELECT bool_and(has_schema_privilege(to_regnamespace('paxlock'), needed))
      FROM unnest($2::text[]) AS needed) AS "mayUseSchema",
    (SELECT min(relowner::regrole::text) FROM tables WHERE NOT pg_has_role(relowner, 'USAGE')) AS "otherOwner",
    (SELECT string_agg(DISTINCT 'paxlock.' || relname, ', ') FROM tables, unnest($3::text[]) AS needed
      WHERE NOT has_table_privilege(oid, needed)) AS "deniedTables"`;

/** Returns one message for each problem, with its remedy. */
export async function findProblems(run: RunStatement, access: Access): Promise<string[]> {
  const { schema, tables } = NEEDED[access];
  const [row] = await run<Facts>(FACTS, [TABLES, schema, tables]);
  const facts = present(row, "the statement returns one row");
  const { user, database, encoding, otherOwner, deniedTables } = facts;
  const problems: string[] = [];
  const lacks = (privileges: readonly string[], object: string): void => {
    problems.push(
      `the user ${user} lacks a privilege; run GRANT ${privileges.join(", ")} ON ${object} TO ${user}`,
    );
  };
  if (encoding !== "UTF8" && encoding !== "SQL_ASCII") {
    problems.push(
      `the history database has the encoding ${encoding}; create it with ENCODING 'UTF8'`,
    );
  }
  if (access === "write") {
    if (facts.isReadOnly) {
      problems.push(
        "the server is a standby or read-only; name the primary, or list all hosts and add target_session_attrs=read-write",
      );
    }
    if (otherOwner !== null) {
      // The owner's privileges include all that are checked below.
      return [
        ...problems,
        `the user ${user} must be owner of the history tables to create their daily partitions; run GRANT ${otherOwner} TO ${user} (which needs INHERIT), or give the tables to a shared role`,
      ];
    }
    if (facts.mayUseSchema === null && !facts.mayCreateSchema)
      lacks(["CREATE"], `DATABASE ${database}`);
  }
  if (facts.mayUseSchema === false) lacks(schema, "SCHEMA paxlock");
  if (deniedTables !== null) lacks(tables, deniedTables);
  return problems;
}

/** Returns 0 for an empty database. Throws if a later release has migrated it. */
export async function readSchemaVersion(run: RunStatement): Promise<number> {
  const found = await run("SELECT WHERE to_regclass('paxlock.migrations') IS NOT NULL");
  if (found.length === 0) return 0;
  const [schema] = await run<{ version: number | null }>(
    "SELECT max(version) AS version FROM paxlock.migrations",
  );
  const version = schema?.version ?? 0;
  if (version > SCHEMA_VERSION) throw newerSchemaError(version, SCHEMA_VERSION);
  return version;
}
