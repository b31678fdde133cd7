/** A temporary PostgreSQL server for the examples. It listens on a Unix socket only. */
import { chownSync } from "node:fs";
import { dirname, join } from "node:path";
import { ManagedProcess } from "../support/managed-process.ts";
import { findProgram } from "../support/programs.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

/** PostgreSQL refuses to run as root, so root runs it as the user `nobody`. */
const NOBODY = 65_534;
const LIMIT_MS = 60_000;

/** Runs `body` with the environment variables that lead a client to an empty database. */
export async function withPostgres(
  body: (variables: Readonly<Record<string, string>>) => Promise<void>,
): Promise<void> {
  const initdb = findProgram("initdb");
  if (initdb === null) throw new Error("initdb is not installed; declare it in `needs`");
  await withTemporaryDirectory(async (directory) => {
    const isRoot = process.getuid?.() === 0;
    if (isRoot) chownSync(directory, NOBODY, NOBODY);
    const start = (program: string, ...args: readonly string[]): ManagedProcess => {
      const asNobody = [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, "--clear-groups", program];
      return new ManagedProcess({
        command: isRoot ? "setpriv" : program,
        args: isRoot ? [...asNobody, ...args] : args,
        cwd: directory,
        env: { PATH: process.env["PATH"], LC_ALL: "C" },
      });
    };
    const data = join(directory, "data");
    const init = start(initdb, "-D", data, "-U", "reader", "-A", "trust", "-E", "UTF8", "-N");
    if ((await init.waitForExit(LIMIT_MS)).code !== 0) throw new Error(init.describe());

    const postgres = join(dirname(initdb), "postgres");
    const server = start(postgres, "-D", data, "-k", directory, "-h", "", "-F");
    try {
      await server.until(() => server.stderr.includes("ready to accept connections") || null);
      await body({ PGHOST: directory, PGPORT: "5432", PGUSER: "reader", PGDATABASE: "postgres" });
    } finally {
      await server.end("SIGINT", LIMIT_MS);
    }
  });
}
