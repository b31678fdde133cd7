/**
 * Runs one statement under a time limit that the server enforces.
 *
 * PgBouncer rejects `statement_timeout` as a startup parameter, and would pass a session setting on to other clients.
 * Each statement is therefore preceded by another one that changes the settings of its transaction. Both are sent
 * before one Sync message, so they share an implicit transaction and a round trip.
 */
import type { Client, QueryResult } from "pg";
import { POSTGRES_STATEMENT_MS } from "../../base/limits.ts";
import { loadPostgres } from "../drivers.ts";
import type { ConnectionParameters } from "./parameters.ts";

/** How much longer than the server a node waits, so that the server's error arrives first. */
export const GRACE_MS = 3_000;

/** With these settings, the server ends a transaction about a minute after its node has become unreachable. */
const KEEPALIVES = { idle: 30, interval: 10, count: 3 };

export type RunStatement = <Row>(text: string, values?: readonly unknown[]) => Promise<Row[]>;

/** Closes the connection if `work` takes too long, which makes `work` settle. */
export async function withinDeadline<Result>(
  client: Client,
  limitMs: number,
  work: Promise<Result>,
): Promise<Result> {
  const timer = setTimeout(() => {
    client.connection.stream.destroy(
      new Error(`timeout: no reply from the database in ${limitMs} ms`),
    );
  }, limitMs);
  try {
    return await work;
  } finally {
    clearTimeout(timer);
  }
}

/**
 * Returns a function that runs statements on `client`. Each statement takes the advisory lock `marker`, if it is free,
 * and holds it until the statement commits or fails.
 */
export async function statementRunner(
  client: Client,
  parameters: ConnectionParameters,
  marker: number | null = null,
): Promise<RunStatement> {
  const { Query } = await loadPostgres();
  const limitMs =
    Number(parameters.statement_timeout) ||
    Number(parameters.query_timeout) ||
    POSTGRES_STATEMENT_MS;
  const preamble = preambleOf(parameters, limitMs, marker);
  return async <Row>(text: string, values: readonly unknown[] = []) => {
    const running = new Promise<Row[]>((resolve, reject) => {
      const config = { text, values: [...values], queryMode: "extended" };
      const query = new Query(config, (error, results) => {
        if (error) reject(error);
        else resolve((results as unknown as QueryResult[]).at(-1)?.rows as Row[]);
      });
      const submit = query.submit.bind(query);
      query.submit = (connection) => {
        connection.stream.cork();
        connection.parse({ name: "", text: preamble, types: [] }, true);
        connection.bind({}, true);
        connection.execute({}, true);
        submit(connection);
        connection.stream.uncork();
      };
      client.query(query);
    });
    return withinDeadline(client, limitMs + GRACE_MS, running);
  };
}

/** Returns the SQL that configures each transaction. It yields no row, and keeps a lower timeout set by an administrator. */
function preambleOf(
  parameters: ConnectionParameters,
  limitMs: number,
  marker: number | null,
): string {
  const set = (name: string, value: number): string => `set_config('${name}', '${value}', true)`;
  const calls = [marker === null ? "true" : `pg_try_advisory_xact_lock(${marker})`];
  if (parameters.statement_timeout !== "0") {
    calls.push(`CASE WHEN current_setting('statement_timeout')::interval NOT BETWEEN '1 ms' AND '${limitMs} ms'
      THEN ${set("statement_timeout", limitMs)} END`);
  }
  if (parameters.lock_timeout !== undefined)
    calls.push(set("lock_timeout", Number(parameters.lock_timeout)));
  if (parameters.keepalives !== "0") {
    for (const [name, value] of Object.entries(KEEPALIVES))
      calls.push(set(`tcp_keepalives_${name}`, value));
  }
  return `SELECT WHERE concat(${calls.join(", ")}) = ''`;
}
