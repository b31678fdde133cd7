/** The changes of a migration, which group 0 decides by comparing steps [T4]. */
import type { MigrationPhase } from "../../base/migration.ts";
import { MIGRATION_CHANNEL } from "../../base/migration.ts";
import type { Reply } from "../../base/reply.ts";
import { OK } from "../../base/reply.ts";
import type { TenantRecord } from "../access/tenants.ts";
import { databaseOf, findTenant, writeTenant } from "../access/tenants.ts";
import * as errors from "../error-replies.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import { storedMap } from "../moves/map-operations.ts";
import { nameIn } from "../namespace.ts";
import type { OperationOf } from "../operation.ts";
import { foreignNameError, SPLIT_IN_PROGRESS } from "../split/rules.ts";
import { enforce } from "./adopt.ts";
import { isOverdue, migrationOf, withMigration } from "./state.ts";

type ChangeRequest = Extract<OperationOf<"migration">["action"], { readonly name: "set" }>;

const NEXT_PHASES: Readonly<Record<MigrationPhase | "none", readonly MigrationPhase[]>> = {
  none: ["redis"],
  redis: ["redis", "leaving-redis"],
  "leaving-redis": ["paxlock", "redis"],
  paxlock: ["paxlock", "draining", "done"],
  draining: ["leaving-paxlock", "paxlock"],
  "leaving-paxlock": ["redis", "paxlock"],
  done: [],
  restored: ["redis"],
};

/** Returns the encoded migration and the tenant's ID, an error, or nil if every group must first pass {@link check}. */
export function change(keyspace: Keyspace, tenant: string, request: ChangeRequest): Reply {
  const { expected, phase, owner, login, plan, patienceMs } = request;
  const map = storedMap(keyspace);
  const record = findTenant(keyspace, tenant);
  const foreign = foreignNameError(map, "tenant", tenant);
  if (foreign !== null) return foreign;
  if (record?.get("open") !== "yes") return errors.TENANT_GONE;
  const current = migrationOf(record);
  const { step, phase: from } = current ?? { step: 0, phase: "none" as const };
  if (step === expected + 1 && current?.isTimedOut === false) {
    const isSame = from === phase && current.owner === owner && current.login === login;
    if (isSame && (plan === "" || plan === record.get("plan"))) return decided(record);
  }
  if (step !== expected) return errors.staleMigration(tenant, step, from);
  if (map.split?.tenants.includes(tenant) === true) return errors.mapRefusal(SPLIT_IN_PROGRESS);
  if (!NEXT_PHASES[from].includes(phase)) return errors.noSuchTransition(from, phase);
  // [T5] The relays are about to use Redis for the first time since Paxlock may have granted a lock.
  if (phase === "redis" && from !== "redis" && from !== "leaving-redis") {
    if (!request.isChecked) return null;
    const error = check(keyspace, tenant, expected);
    if (error !== OK) return error;
  }
  const isPause = phase === "draining" || phase === "leaving-paxlock";
  const changed = withMigration(record, {
    ...{ step: step + 1, phase, owner, login, isTimedOut: false },
    deadlineMs: owner === "" ? 0 : keyspace.nowMs + patienceMs,
    floorMs: isPause ? request.floorMs : 0,
  });
  if (plan !== "") changed.set("plan", plan);
  if (phase !== from) keyspace.history.recordAction(`TENANT MIGRATE ${tenant} ${phase}`);
  store(keyspace, tenant, changed);
  return decided(changed);
}

/** [T5] Returns OK if this group is at `step`, and no client can rely on a lock that a move to Redis would miss. */
export function check(keyspace: Keyspace, tenant: string, step: number): Reply {
  const record = findTenant(keyspace, tenant);
  if (record === null) return OK;
  const db = databaseOf(record);
  if (!keyspace.ownsPartOf(db)) return OK;
  const own = migrationOf(record) ?? { step: 0, phase: "none" };
  if (own.step !== step) return errors.staleMigration(tenant, own.step, own.phase);
  const isInUse = step === 0 && (keyspace.hasKeysIn(db) || keyspace.waitersIn(db) > 0);
  return keyspace.restoreState.databaseError(db) ?? (isInUse ? errors.tenantInUse(tenant) : OK);
}

/** Ends the step of an owner whose deadline has passed. The locks stay where they were before the move. */
export function expire(keyspace: Keyspace, tenant: string, step: number): Reply {
  const record = findTenant(keyspace, tenant);
  const current = migrationOf(record);
  if (record === null || current?.step !== step || !isOverdue(current, keyspace.nowMs)) return 0;
  if (foreignNameError(storedMap(keyspace), "tenant", tenant) !== null) return 0;
  const phase =
    current.phase === "redis" || current.phase === "leaving-redis" ? "redis" : "paxlock";
  const changed = withMigration(record, {
    ...{ step: step + 1, phase, owner: "", login: current.login },
    ...{ deadlineMs: 0, floorMs: 0, isTimedOut: true },
  });
  if (phase !== current.phase)
    keyspace.history.recordAction(`TENANT MIGRATE ${tenant} ${phase} (timed out)`, 0, "");
  store(keyspace, tenant, changed);
  return 1;
}

/** Returns the encoded migration and the plan, nil if there is no migration, or an error. */
export function show(keyspace: Keyspace, tenant: string, withPlan: boolean): Reply {
  const foreign = foreignNameError(storedMap(keyspace), "tenant", tenant);
  const record = findTenant(keyspace, tenant);
  if (foreign !== null || record === null) return foreign ?? errors.TENANT_GONE;
  const text = record.get("migration");
  return text === undefined ? null : [text, withPlan ? (record.get("plan") ?? "") : ""];
}

function store(keyspace: Keyspace, tenant: string, record: TenantRecord): void {
  writeTenant(keyspace, tenant, record);
  enforce(keyspace, tenant);
  const step = String(migrationOf(record)?.step);
  keyspace.events.message(nameIn(databaseOf(record), MIGRATION_CHANNEL), step, false);
}

function decided(record: TenantRecord): Reply {
  return [record.get("migration") ?? "", record.get("id") ?? ""];
}
