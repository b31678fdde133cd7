/** A temporary PostgreSQL server. It listens on a Unix socket and, if it is given a port, on 127.0.0.1. */
import { chownSync } from "node:fs";
import { dirname, join } from "node:path";
import { Client } from "pg";
import { ManagedProcess } from "./managed-process.ts";
import { findProgram } from "./programs.ts";
import { withTemporaryDirectory } from "./temporary-directory.ts";

/** PostgreSQL refuses to run as root, so root runs it as the user `nobody`. */
const NOBODY = 65_534;
const LIMIT_MS = 60_000;

export interface Postgres {
  /** The environment variables that lead a client to an empty database. */
  readonly variables: Readonly<Record<string, string>>;
  /** The directory of the socket. The server's files are in its subdirectory `data`. */
  readonly directory: string;
  url(database?: string): string;
  query<Row = Record<string, unknown>>(text: string, url?: string): Promise<Row[]>;
  /** Creates another empty database and returns its URL. */
  createDatabase(options?: string): Promise<string>;
  /** Ends all server processes without a checkpoint. Unlike SIGKILL, it leaves no process behind. */
  crash(): Promise<void>;
  start(): Promise<void>;
}

export async function withPostgres(
  body: (postgres: Postgres) => Promise<void>,
  port?: number,
): Promise<void> {
  const initdb = findProgram("initdb");
  if (initdb === null) throw new Error("initdb is not installed; declare it in `needs`");
  await withTemporaryDirectory(async (directory) => {
    const isRoot = process.getuid?.() === 0;
    if (isRoot) chownSync(directory, NOBODY, NOBODY);
    const spawn = (program: string, ...args: readonly string[]): ManagedProcess => {
      const asNobody = [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, "--clear-groups", program];
      return new ManagedProcess({
        command: isRoot ? "setpriv" : program,
        args: isRoot ? [...asNobody, ...args] : args,
        cwd: directory,
        env: { PATH: process.env["PATH"], LC_ALL: "C" },
      });
    };
    const data = join(directory, "data");
    const init = spawn(initdb, "-D", data, "-U", "reader", "-A", "trust", "-E", "UTF8", "-N");
    if ((await init.waitForExit(LIMIT_MS)).code !== 0) throw new Error(init.describe());

    let server: ManagedProcess | undefined;
    let databases = 0;
    const postgres: Postgres = {
      variables: {
        PGHOST: directory,
        PGPORT: String(port ?? 5432),
        PGUSER: "reader",
        PGDATABASE: "postgres",
      },
      directory,
      url: (database = "postgres") =>
        `postgres://reader@localhost${port === undefined ? "" : `:${port}`}/${database}?host=${encodeURIComponent(directory)}`,
      async query<Row>(text: string, url?: string) {
        const client = new Client(url ?? postgres.url());
        await client.connect();
        try {
          return (await client.query(text)).rows as Row[];
        } finally {
          await client.end();
        }
      },
      async createDatabase(options = "") {
        const name = `test${(databases += 1)}`;
        await postgres.query(`CREATE DATABASE ${name} ${options}`);
        return postgres.url(name);
      },
      async crash() {
        await server?.end("SIGQUIT", LIMIT_MS);
      },
      async start() {
        const program = join(dirname(initdb), "postgres");
        const tcp = port === undefined ? ["-h", ""] : ["-h", "127.0.0.1", "-p", String(port)];
        const started = spawn(program, "-D", data, "-k", directory, ...tcp, "-F");
        server = started;
        const isReady = (): boolean => started.stderr.includes("ready to accept");
        await started.until(() => isReady() || null, LIMIT_MS);
      },
    };
    try {
      await postgres.start();
      await body(postgres);
    } finally {
      await server?.end("SIGINT", LIMIT_MS);
    }
  });
}
