/** Recognises the single commands that may add a holder to a hash or sorted set, and so may need a rollback [K6]. */
import { FEATURES } from "../../feature-level.ts";
import type { Keyspace } from "../../keyspace/keyspace.ts";
import { isRedlockDatabase } from "../../namespace.ts";
import type { Operation } from "../../operation.ts";

/** The commands that add an element, raise a count or set a field's TTL. */
const GRANTING: ReadonlySet<string> = new Set([
  ...["hset", "hmset", "hsetnx", "hincrby", "hincrbyfloat", "zadd", "zincrby"],
  ...["hsetex", "hgetex", "hexpire", "hexpireat", "hpexpire", "hpexpireat"],
]);

export function mayGrantHolds(keyspace: Keyspace, operation: Operation): boolean {
  const { kind } = operation;
  if (kind === "expire" || kind === "rename" || kind === "copy")
    return mayHaveHolds(keyspace, operation.db, operation.key, false);
  if (kind !== "command") return false;
  const { db, args, keys } = operation;
  const name = args[0]?.toLowerCase() ?? "";
  return GRANTING.has(name) && mayHaveHolds(keyspace, db, keys[0] ?? "", name === "hsetex");
}

function mayHaveHolds(keyspace: Keyspace, db: number, key: string, creates: boolean): boolean {
  if (keyspace.level < FEATURES.visibleHolders || isRedlockDatabase(db)) return false;
  return creates || keyspace.database(db).get(key)?.content?.holds !== undefined;
}
