/**
 * Finishes what a dead `paxlock migrate` has left. The leader of group 0 applies the deadline of a migration, and the
 * leader of every other group adopts the step in its node's replica of group 0. See `machine/migration/README.md`.
 */
import { STATE_DATABASES } from "../base/limits.ts";
import type { Group } from "../group/group.ts";
import type { MigrationOperation } from "../machine/migration/operation.ts";
import type { TenantMigration } from "../machine/migration/state.ts";
import { isOverdue } from "../machine/migration/state.ts";
import { guarded } from "../machine/moves/guard.ts";
import { foreignNameError } from "../machine/split/rules.ts";
import { namespaceOf } from "../base/slots/key-slots.ts";
import type { NodeContext } from "../router/node-context.ts";
import { WriteGuard } from "./write-guard.ts";

export class MigrationPolicy {
  readonly #context: NodeContext;
  readonly #guard = new WriteGuard();

  constructor(context: NodeContext) {
    this.#context = context;
  }

  tick(): void {
    const { groups } = this.#context;
    const decided = this.#context.group(0).hosted?.migrations;
    if (decided === undefined || decided.size === 0) return;
    for (const group of groups) {
      if (group.hosted?.leads !== true) continue;
      for (const [tenant, migration] of decided) {
        const action = nextAction(group, tenant, migration);
        if (action === null || !this.#isServed(tenant)) continue;
        const operation = { kind: "migration", tenant, action } as const;
        const { version } = group.summary.ownership;
        const key = group.id * STATE_DATABASES + migration.db;
        const sent = group.id === 0 || version === 0 ? operation : guarded(operation, { version });
        this.#guard.writeIfIdle(group, sent, { key });
      }
    }
  }

  /** False while a tenant is being restored or deleted, or after a split took it. A group could then ignore each action. */
  #isServed(tenant: string): boolean {
    const { catalog, routes } = this.#context;
    return (
      catalog.tenant(tenant)?.has("open") === true &&
      this.#context.group(0).hosted?.restoreStage !== "loading" &&
      foreignNameError(routes.map, "tenant", tenant) === null
    );
  }
}

function nextAction(
  { id: group, hosted, summary }: Group,
  tenant: string,
  { db, id, ...migration }: TenantMigration,
): MigrationOperation["action"] | null {
  if (hosted === null) return null;
  const { step } = migration;
  if (group === 0) return isOverdue(migration, hosted.groupNowMs) ? { name: "expire", step } : null;
  // A group without slots of the tenant may not have its record. Arriving slots bring their step with them.
  if (summary.slots.sizeIn(namespaceOf(db)) === 0) return null;
  return (hosted.migrations.get(tenant)?.step ?? 0) < step
    ? { name: "adopt", id, migration }
    : null;
}
