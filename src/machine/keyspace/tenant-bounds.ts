/** Derives each tenant's limits within one group from the tenant records; see `machine/tenants.ts`. */
import type { Ownership } from "../moves/ownership.ts";
import type { Database } from "./database.ts";
import { Hash } from "./hash.ts";

/** A tenant's limits within one group. Infinity means no limit. */
export interface TenantBounds {
  readonly name: string;
  /** How many groups share the limits. */
  readonly groups: number;
  /** Requests per second in the whole cluster. */
  readonly rate: number;
  readonly locks: number;
  readonly waiters: number;
  readonly leaseMs: number;
  readonly bytes: number;
}

/**
 * Returns the limits of all tenants, by database. Each group gets an equal share. After slots have moved, a
 * group that owns more of a tenant's slots gets a proportionally larger share.
 */
export function boundsByDatabase(
  tenants: Database,
  ownership: Ownership,
): ReadonlyMap<number, TenantBounds> {
  const bounds = new Map<number, TenantBounds>();
  tenants.rows.visitAfter(0, ({ key: name, content }) => {
    if (!(content instanceof Hash)) return true;
    const limit = (field: string): number => Number(content.fields.get(field) ?? Infinity);
    const groups = ownership.hasMoved
      ? Math.min(ownership.facts.groups, 1 / ownership.partOf(limit("database")))
      : limit("groups");
    const share = (field: string): number => Math.ceil(limit(field) / groups);
    bounds.set(limit("database"), {
      name,
      groups: Math.ceil(groups),
      rate: limit("rate"),
      locks: share("locks"),
      waiters: share("waiters"),
      leaseMs: limit("lease"),
      bytes: share("bytes"),
    });
    return true;
  });
  return bounds;
}
