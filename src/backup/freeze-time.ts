/** Determines how long restored slots must stay closed [R1]. */
import type { Millis } from "../base/ids.ts";
import { DEFAULT_USER, userOf } from "../commands/access/acl-user.ts";
import type { ClusterCopy } from "./copy.ts";

type Leases = Pick<ClusterCopy, "tenants" | "users" | "longestLeaseMs" | "longestDelayMs">;

/** Matches an ACL key pattern that allows writes. */
const WRITABLE_KEYS = /(?:^| )(?:%R?W)?~/;

/**
 * Returns how long to freeze writes after a restore: `--hold` if given, otherwise the longest possible lease. Returns
 * an error message if neither is known.
 */
export function freezeFor(copy: Leases, givenMs: Millis | null): Millis | string {
  if (givenMs !== null) return givenMs;
  const reason = whyUnlimited(copy);
  if (reason === null) return longestKnownLease(copy);
  const seconds = Math.ceil(longestKnownLease(copy) / 1000);
  const hint =
    seconds === 0
      ? "The copy contains no lease to go by. Example: --hold 60s"
      : `Judging by the leases and limits in the copy, use at least --hold ${seconds}s`;
  return `${reason}, so the longest lease is unknown. Pass --hold with the longest lease that any client uses. ${hint}`;
}

/** The longest lease that the copy contains or that a tenant's limit allows, including lock delays. */
export function longestKnownLease({ tenants, longestLeaseMs, longestDelayMs }: Leases): Millis {
  const limits = [...tenants.values()].map((fields) => Number(fields.get("lease") ?? 0));
  return Math.ceil(Math.max(longestLeaseMs, Math.max(0, ...limits) + longestDelayMs));
}

/** Returns null if every client that can take a lock belongs to a tenant with a lease limit. */
function whyUnlimited({ tenants, users }: Leases): string | null {
  if (tenants.size === 0) return "leases are limited only for tenants";
  for (const [name, fields] of tenants) {
    if (!fields.has("lease")) return `tenant ${name} has no LEASE limit`;
  }
  const unlimited = [DEFAULT_USER, ...users.keys()].find((name) => {
    const record = users.get(name);
    if (record === undefined) return true;
    const { isOn, tenant, access } = userOf(record);
    return isOn && tenant === null && WRITABLE_KEYS.test(access.keys);
  });
  return unlimited === undefined ? null : `user ${unlimited} may take locks outside the tenants`;
}
