/**
 * Stores a tenant's migration in two fields of its record. Every group has `migration`. Only group 0 has `plan`, which
 * is large.
 */
import type { Millis } from "../../base/ids.ts";
import type { MigrationPhase, MigrationState } from "../../base/migration.ts";

type Fields = ReadonlyMap<string, string>;

/** Every later release must be able to read this as JSON. */
export interface Migration extends MigrationState {
  /** The time of group 0 after which the owner counts as dead, or 0 without an owner. */
  readonly deadlineMs: Millis;
  /** The least TTL that this step leaves to a key, or 0. */
  readonly floorMs: Millis;
  /** True if the deadline has produced this step. */
  readonly isTimedOut: boolean;
}

export interface TenantMigration extends Migration {
  readonly db: number;
  /** The ID of the tenant. */
  readonly id: string;
}

/** The lost cluster went on after its backup. This gap keeps its commands from matching a restored step. */
const RESTORE_STEPS = 1_000_000;

const OPEN_PHASES: readonly MigrationPhase[] = ["paxlock", "draining", "done"];

export function isClosed({ phase }: Pick<Migration, "phase">): boolean {
  return !OPEN_PHASES.includes(phase);
}

export function isOverdue({ owner, deadlineMs }: Migration, nowMs: Millis): boolean {
  return owner !== "" && nowMs > deadlineMs;
}

export function migrationOf(record: Fields | null): Migration | null {
  const text = record?.get("migration");
  return text === undefined ? null : (JSON.parse(text) as Migration);
}

export function withMigration(record: Fields, migration: Migration): Map<string, string> {
  const { step, phase, owner, login, deadlineMs, floorMs, isTimedOut } = migration;
  const stored: Migration = { step, phase, owner, login, deadlineMs, floorMs, isTimedOut };
  return new Map(record).set("migration", JSON.stringify(stored));
}

/** Returns the fields of a record that the other groups copy. */
export function withoutPlan(record: Fields | null): (readonly [string, string])[] {
  return [...(record ?? [])].filter(([field]) => field !== "plan");
}

/** [T1] Returns a record from TENANT SET with the migration of the group's `own` record of that tenant. */
export function keepingMigration(copy: Fields, own: Fields | null): Fields {
  if (own === null || own.get("id") !== copy.get("id")) return copy;
  const isKept = ([field]: readonly [string, string]): boolean =>
    field === "migration" || field === "plan";
  return new Map([...[...copy].filter((pair) => !isKept(pair)), ...[...own].filter(isKept)]);
}

/** [T6] Returns a record from a backup as it is restored. The locks may have moved since the backup. */
export function afterRestore(record: Fields): Fields {
  const migration = migrationOf(record);
  if (migration === null || migration.phase === "done") return record;
  const { step, login } = migration;
  return withMigration(record, {
    ...{ step: step + RESTORE_STEPS, phase: "restored", owner: "", login },
    ...{ deadlineMs: 0, floorMs: 0, isTimedOut: false },
  });
}
