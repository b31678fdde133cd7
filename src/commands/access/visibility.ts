/** Decides what a user may see of data that it receives without naming a key, such as events and status reports. */
import { present } from "../../base/assert.ts";
import type { HistoryStatus } from "../../base/history-sink.ts";
import { isTenantDatabase, listingDatabase } from "../../machine/namespace.ts";
import { exampleOf } from "../../statistics/name-pattern.ts";
import { connectionSpecs } from "../redis/connection.ts";
import { getSpecs } from "../data/get.ts";
import type { CommandMetadata } from "../metadata.ts";
import type { SessionAccess } from "../session.ts";
import { keyAt } from "../spec.ts";
import { tenantSpec } from "./tenant.ts";

/** A connection's database and permissions. Without `access`, everything is allowed. */
export interface Viewer {
  readonly db: number;
  readonly access?: SessionAccess | null;
  readonly isVisitor?: boolean;
}

function specNamed(specs: readonly CommandMetadata[], name: string): CommandMetadata {
  return present(
    specs.find((spec) => spec.name === name),
    "the command exists",
  );
}

const SELECT = specNamed(connectionSpecs, "select");
const TENANT_GET = specNamed(tenantSpec.subcommands, "tenant|get");
/**
 * ACL LOG has the same categories as TENANT GET. Its real definition needs the command table, which
 * imports this file.
 */
const ACL_LOG: CommandMetadata = { ...TENANT_GET, name: "acl|log" };
/** A pseudo-command that checks only the read permission for its key, because `no_auth` skips the command check. */
const READ_KEY: CommandMetadata = {
  ...SELECT,
  flags: ["no_auth"],
  keySpecs: [keyAt(1, ["RO", "access"])],
};

/** GET without its key, whose permission is checked separately. */
const GET: CommandMetadata = { ...specNamed(getSpecs, "get"), keySpecs: [] };

/** True if the viewer may also see the owners that are values of keys. Nobody outside a tenant can GET its keys. */
export function maySeeValues({ db: own, access = null, isVisitor }: Viewer, db: number): boolean {
  if (isTenantDatabase(db) && (db !== own || isVisitor === true)) return false;
  return access === null || access.denial(GET, ["get"]) === null;
}

/** True if the viewer may see a lock, and the names of its owners. */
export function maySeeLock(viewer: Viewer, db: number, key: string): boolean {
  const { access = null } = viewer;
  if (access === null) return true;
  if (access.denial(READ_KEY, ["", key]) !== null) return false;
  if (db === viewer.db || listingDatabase(db) === 0) return true;
  if (isTenantDatabase(db)) return access.denial(TENANT_GET, ["tenant", "get", ""]) === null;
  return access.denial(SELECT, ["select", String(db)]) === null;
}

/** No rule can match this text literally, or with a `?` for each character. */
const UNKNOWN_ID = "\u0100".repeat(64);

/** True if the viewer may read every lock that matches a name pattern. Null stands for all names. */
export function maySeePattern(viewer: Viewer, db: number, pattern: string | null): boolean {
  return ["", UNKNOWN_ID].every((id) => maySeeLock(viewer, db, exampleOf(pattern ?? "*", id)));
}

export const HIDDEN_CAUSE = "an administrator can see the cause";

/** Hides the addresses and errors of the history sinks, unless the user may read the administrative history. */
export function visibleHistory(status: HistoryStatus, access: SessionAccess | null): HistoryStatus {
  if (access === null || access.denial(ACL_LOG, ["acl", "log"]) === null) return status;
  return {
    ...status,
    // The problem may name a sink of another node.
    problem: status.problem && HIDDEN_CAUSE,
    sinks: status.sinks.map((sink, index) => ({
      ...sink,
      name: sink.name.replace(/:.*/s, `-${index}`),
      error: sink.error && HIDDEN_CAUSE,
    })),
  };
}
