/** Derives each tenant's limits within one group from the tenant records; see `machine/access/tenants.ts`. */
import type { Ownership } from "../moves/ownership.ts";
import type { Database } from "./database.ts";
import { Hash } from "./hash.ts";

/** The limits that count what a tenant stores. */
export const QUOTAS = ["locks", "waiters", "bytes"] as const;

export type Quota = (typeof QUOTAS)[number];

export type QuotaAmounts = Readonly<Record<Quota, number>>;

/** A tenant's limits, with this group's fixed share of each quota. Infinity means no limit. */
export interface TenantBounds extends QuotaAmounts {
  readonly name: string;
  /** The quotas of all groups together. */
  readonly total: QuotaAmounts;
  /** False if the quotas were set below feature level 16; see `tenant-quotas.ts`. */
  readonly isExact: boolean;
  /** How many groups share the limits. */
  readonly groups: number;
  /** Requests per second in the whole cluster. */
  readonly rate: number;
  readonly leaseMs: number;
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
      total: { locks: limit("locks"), waiters: limit("waiters"), bytes: limit("bytes") },
      isExact: content.fields.has("exact"),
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
