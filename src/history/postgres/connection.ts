/**
 * A small pool of PostgreSQL connections. Callers send only self-contained statements and keep no session state, so
 * the pool also works through a connection pooler and with the embedded database, which has a single session.
 */
import type { Client, ClientConfig, Pool } from "pg";
import { loadPostgres, newerSchemaError } from "../drivers.ts";
import { SCHEMA_VERSION } from "./migrations.ts";

const CONNECT_MS = 5_000;
const STATEMENT_MS = 30_000;
const CONNECTIONS = 2;

/**
 * The driver throws if, for example, a certificate file in the URL is missing. The pool also opens connections from
 * its own callbacks, where that would crash the node, so this class passes such errors to the callback of `connect`.
 */
function reportingErrors(Base: typeof Client): typeof Client {
  return class extends Base {
    constructor(config?: string | ClientConfig) {
      let failure: Error | null = null;
      try {
        super(config);
      } catch (thrown) {
        super({ ssl: false });
        failure = thrown as Error;
      }
      const connect = this.connect.bind(this);
      this.connect = ((done: (error: Error) => void): void => {
        try {
          if (failure !== null) throw failure;
          connect(done);
        } catch (thrown) {
          setImmediate(done, thrown as Error);
        }
      }) as Client["connect"];
    }
  };
}

export class PostgresConnection {
  readonly #url: string;
  #pool: Promise<Pool> | null = null;

  constructor(url: string) {
    this.#url = url;
  }

  async query<Row = unknown>(text: string, values: readonly unknown[] = []): Promise<Row[]> {
    const pool = await (this.#pool ??= this.#open());
    return (await pool.query(text, [...values])).rows as Row[];
  }

  /** Returns 0 for an empty database. Throws if this release cannot use the database. */
  async schemaVersion(): Promise<number> {
    const [server] = await this.query<{ encoding: string; migrations: string | null }>(
      "SELECT current_setting('server_encoding') AS encoding, to_regclass('paxlock.migrations') AS migrations",
    );
    if (server?.encoding !== "UTF8" && server?.encoding !== "SQL_ASCII") {
      throw new Error(
        `the history database has the encoding ${server?.encoding}; create it with ENCODING 'UTF8'`,
      );
    }
    if (server.migrations === null) return 0;
    const [schema] = await this.query<{ version: number | null }>(
      "SELECT max(version) AS version FROM paxlock.migrations",
    );
    const version = schema?.version ?? 0;
    if (version > SCHEMA_VERSION) throw newerSchemaError(version, SCHEMA_VERSION);
    return version;
  }

  async close(): Promise<void> {
    const pool = await this.#pool?.catch(() => null);
    this.#pool = null;
    await pool?.end();
  }

  async #open(): Promise<Pool> {
    const { Client, Pool } = await loadPostgres();
    const pool = new Pool({
      Client: reportingErrors(Client),
      connectionString: this.#url,
      application_name: "paxlock",
      max: CONNECTIONS,
      keepAlive: true,
      allowExitOnIdle: true,
      connectionTimeoutMillis: CONNECT_MS,
      query_timeout: STATEMENT_MS,
    });
    // The pool discards an idle connection that fails, and the next query reports the cause.
    pool.on("error", () => undefined);
    return pool;
  }
}
