/**
 * Tenants and Redlock ports have only database 0. Some libraries ignore the error of SELECT, and would then change the
 * locks in database 0 with commands that are meant for another one.
 */
import { DATABASES } from "../../base/limits.ts";
import type { ErrorReply } from "../../base/reply.ts";
import { isTenantDatabase } from "../../machine/namespace.ts";
import * as errors from "../error-replies.ts";
import type { Session } from "../session.ts";
import type { CommandSpec } from "../spec.ts";

/** The commands of the management groups that depend on the database. */
const ON_DATABASE: ReadonlySet<string> = new Set(["dbsize", "flushall", "flushdb", "watch"]);

/** Call this for every SELECT, whatever its reply. One that is rejected inside MULTI only aborts its transaction. */
export function noteSelect([, index = "0"]: readonly string[], session: Session): void {
  if (session.transaction === null)
    session.isSelectRefused = session.db >= DATABASES && index !== "0";
}

/** Call this before a login moves the session into or out of a tenant. In Redis, it would keep its selected database. */
export function noteLogin(session: Session, db: number): void {
  const hasSelected = session.isSelectRefused || (session.db > 0 && session.db < DATABASES);
  session.isSelectRefused = hasSelected && isTenantDatabase(db);
}

/** Checks a command that follows a refused SELECT. Channels belong to no database in Redis, so they stay usable. */
export function refusedSelectError({
  spec,
  usesData,
}: {
  readonly spec: CommandSpec;
  readonly usesData: boolean;
}): ErrorReply | null {
  const usesDatabase = usesData ? spec.group !== "pubsub" : ON_DATABASE.has(spec.name);
  return usesDatabase ? errors.SELECT_WAS_REFUSED : null;
}
