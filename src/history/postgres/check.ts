/** Examines a URL and its database without changing anything. */
import { present } from "../../base/assert.ts";
import { connect, disconnect } from "./connect.ts";
import { resolveParameters } from "./parameters.ts";
import { CUTOFF, partitionsBefore } from "./partitions.ts";
import { findProblems, readSchemaVersion, type Access } from "./requirements.ts";
import { statementRunner, type RunStatement } from "./statement.ts";
import { tlsWarnings } from "./tls.ts";

export interface Finding {
  readonly level: "ok" | "warning" | "error";
  readonly text: string;
}

const LOGIN = `SELECT format('as %I, database %I, PostgreSQL %s',
  current_user, current_database(), split_part(current_setting('server_version'), ' ', 1)) AS text`;

/** Finds maintenance problems, one {@link Finding} per row. The owner of a schema may drop any of its tables. */
const MAINTENANCE = `
  SELECT 'error' AS level, format('retention cannot drop the partitions of %1$s; run GRANT %1$s TO %2$I, or reassign them',
    relowner::regrole, current_user) AS text
  FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace
  WHERE nspname = 'paxlock' AND relispartition
    AND NOT pg_has_role(relowner, 'USAGE') AND NOT pg_has_role(nspowner, 'USAGE')
  UNION
  SELECT 'warning', format('the login %I owns history tables, so it cannot be dropped; to rotate logins, give the tables to a shared role', rolname)
  FROM pg_class JOIN pg_roles ON pg_roles.oid = relowner
  WHERE relnamespace = to_regnamespace('paxlock') AND rolcanlogin
  UNION
  SELECT 'warning', 'retention is more than a day late; it skips tables that a long transaction is using'
  WHERE EXISTS (${partitionsBefore(`((${CUTOFF}) - interval '1 day')`)})
  ORDER BY 1, 2`;

/** Returns what a node should log about a URL when it starts. */
export function urlWarnings(url: string): string[] {
  try {
    const parameters = resolveParameters(url);
    return [...parameters.ignored, ...tlsWarnings(parameters)];
  } catch {
    // Every attempt to connect reports this error.
    return [];
  }
}

/** Throws if it cannot connect or a statement fails. */
export async function* checkDatabase(url: string, access: Access): AsyncGenerator<Finding> {
  for (const text of urlWarnings(url)) yield { level: "warning", text };
  const parameters = resolveParameters(url);
  const { client, server, verification } = await connect(parameters);
  try {
    const run = await statementRunner(client, parameters);
    const [login] = await run<{ text: string }>(LOGIN);
    yield {
      level: "ok",
      text: `connected to ${server} ${present(login, "the statement has a row").text}`,
    };
    if (verification === "nothing") {
      yield {
        level: "warning",
        text: "the connection uses TLS, but the certificate is not verified",
      };
    } else if (verification !== null) {
      yield {
        level: "ok",
        text: `the connection uses TLS, and verifies the certificate's ${verification}`,
      };
    } else if (!server.startsWith("/")) {
      yield { level: "warning", text: "the connection is not encrypted" };
    }
    yield* checkSchema(run, access);
  } finally {
    await disconnect(client);
  }
}

async function* checkSchema(run: RunStatement, access: Access): AsyncGenerator<Finding> {
  const problems = await findProblems(run, access);
  for (const text of problems) yield { level: "error", text };
  if (problems.length > 0) return;
  const version = await readSchemaVersion(run);
  if (version > 0) {
    yield {
      level: "ok",
      text: `the user may ${access} the history, which has schema version ${version}`,
    };
    if (access === "write") yield* await run<Finding>(MAINTENANCE);
  } else if (access === "write") {
    yield {
      level: "ok",
      text: "the database has no history yet, and the user may create its tables",
    };
  } else {
    yield {
      level: "warning",
      text: "the database has no history yet, so the privileges to read it are unchecked",
    };
  }
}
