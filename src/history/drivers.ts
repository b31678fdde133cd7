/** Loads database drivers on first use, so that a node without history does not pay for them. */
import type * as Mongo from "mongodb";
import type * as Postgres from "pg";

export async function loadPostgres(): Promise<typeof Postgres> {
  return explainMissing(import("pg"), "PostgreSQL", "pg");
}

export async function loadMongo(): Promise<typeof Mongo> {
  return explainMissing(import("mongodb"), "MongoDB", "mongodb@6");
}

export async function explainMissing<Module>(
  loading: Promise<Module>,
  database: string,
  packages: string,
): Promise<Module> {
  try {
    return await loading;
  } catch (cause) {
    if ((cause as NodeJS.ErrnoException).code !== "ERR_MODULE_NOT_FOUND") throw cause;
    throw new Error(
      `history in ${database} needs a package that is not installed; run "npm install --save-prod ${packages}" where Paxlock is installed`,
      { cause },
    );
  }
}

/** The error for a database that a later release has migrated. Writing to it could corrupt the history. */
export function newerSchemaError(found: number, known: number): Error {
  return new Error(
    `the history database has schema version ${found}, and this release of Paxlock supports versions up to ${known}; upgrade this node`,
  );
}
