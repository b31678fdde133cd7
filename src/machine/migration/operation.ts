/** Runs one action of a tenant's migration in a group. `operations/migration.ts` describes the actions. */
import type { MigrationPhase } from "../../base/migration.ts";
import type { ErrorReply, Reply } from "../../base/reply.ts";
import { OK } from "../../base/reply.ts";
import type { KeySlots } from "../../base/slots/key-slots.ts";
import { keySlot } from "../../base/slots/key-slots.ts";
import * as errors from "../error-replies.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { OperationOf } from "../operation.ts";
import type { OperationHost } from "../operations/definition.ts";
import { adoptMigration } from "./adopt.ts";
import { change, check, expire, show } from "./decide.ts";
import { dump } from "./dump.ts";
import { clear, load } from "./load.ts";

export type MigrationOperation = OperationOf<"migration">;

type Action = MigrationOperation["action"];

export type MigrationAction<Name extends Action["name"]> = Extract<Action, { readonly name: Name }>;

type Copying = MigrationAction<"clear" | "load" | "dump">;

const PHASES: Readonly<Record<Copying["name"], readonly MigrationPhase[]>> = {
  clear: ["redis", "leaving-redis"],
  load: ["leaving-redis"],
  dump: ["paxlock", "leaving-paxlock"],
};

export function executeMigration(
  keyspace: Keyspace,
  { tenant, action }: MigrationOperation,
  host: OperationHost,
): Reply {
  switch (action.name) {
    case "show":
      return show(keyspace, tenant, action.withPlan);
    case "set":
      return change(keyspace, tenant, action);
    case "expire":
      return expire(keyspace, tenant, action.step);
    case "check":
      return check(keyspace, tenant, action.step);
    case "adopt":
      adoptMigration(keyspace, { name: tenant, id: action.id }, action.migration);
      return OK;
    case "clear":
      return copyError(keyspace, tenant, action) ?? clear(keyspace, action.db);
    case "load":
      return copyError(keyspace, tenant, action) ?? load(keyspace, action.db, action.records, host);
    case "dump":
      return copyError(keyspace, tenant, action) ?? dump(keyspace, action.db, action.after);
  }
}

/** Returns the operation for a group that owns `slots`, so that each key of a LOAD enters only one log. */
export function partFor(operation: MigrationOperation, slots: KeySlots): MigrationOperation {
  const { action } = operation;
  if (action.name !== "load") return operation;
  const records = action.records.filter(({ key }) => slots.has(keySlot(action.db, key)));
  return { ...operation, action: { ...action, records } };
}

/** [T4] A group without slots of the tenant has none of its keys, and may have a stale record. */
function copyError(
  keyspace: Keyspace,
  tenant: string,
  { name, db, step }: Copying,
): ErrorReply | null {
  if (!keyspace.ownsPartOf(db)) return null;
  const own = keyspace.migrations.byTenant.get(tenant);
  if (own?.step !== step || own.db !== db)
    return errors.staleMigration(tenant, own?.step ?? 0, own?.phase ?? "none");
  if (!PHASES[name].includes(own.phase)) return errors.wrongPhase(name.toUpperCase(), own.phase);
  return keyspace.restoreState.databaseError(db);
}
