/** Loads database drivers on first use, so that a node without history does not pay for them. */
import { existsSync, readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import type * as Mongo from "mongodb";
import type * as Postgres from "pg";

export async function loadPostgres(): Promise<typeof Postgres> {
  return explainMissing(import("pg"), "PostgreSQL", "pg");
}

export async function loadMongo(): Promise<typeof Mongo> {
  return explainMissing(import("mongodb"), "MongoDB", "mongodb@6");
}

/**
 * `wanted` is a package name, optionally followed by `@` and the oldest version that works. `package.json` accepts any
 * version of an optional driver, because npm would also enforce a range on applications that use only the client.
 */
export async function explainMissing<Module>(
  loading: Promise<Module>,
  database: string,
  wanted: string,
): Promise<Module> {
  const remedy = `run "npm install --save-prod ${wanted}" where Paxlock is installed`;
  const loaded = await loading.catch((cause: unknown) => {
    if ((cause as NodeJS.ErrnoException).code !== "ERR_MODULE_NOT_FOUND") throw cause;
    throw new Error(`history in ${database} needs a package that is not installed; ${remedy}`, {
      cause,
    });
  });
  const [name = "", oldest] = wanted.split(/(?<=.)@/);
  if (oldest === undefined) return loaded;
  const found = installedVersion(name);
  if (found !== null && found.localeCompare(oldest, "en", { numeric: true }) < 0) {
    throw new Error(`history in ${database} does not work with ${name} ${found}; ${remedy}`);
  }
  return loaded;
}

/** Searches the module directories, because not every package exports its `package.json`. */
function installedVersion(name: string): string | null {
  const directories = createRequire(import.meta.url).resolve.paths(name) ?? [];
  const file = directories
    .map((directory) => join(directory, name, "package.json"))
    .find(existsSync);
  if (file === undefined) return null;
  return (JSON.parse(readFileSync(file, "utf8")) as { version: string }).version;
}

/** The error for a database that a later release has migrated. Writing to it could corrupt the history. */
export function newerSchemaError(found: number, known: number): Error {
  return new Error(
    `the history database has schema version ${found}, and this release of Paxlock supports versions up to ${known}; upgrade this node`,
  );
}
