/** The data that the header and all views share. It is polled regardless of which view is open. */
import type { LockStats } from "../../admin/lock-stats.ts";
import type { HistoryAnswer } from "../../base/history-query.ts";
import type { ClusterView } from "../../commands/paxos/cluster-view.ts";
import { get } from "./api.ts";
import {
  clusterProblems,
  gapProblems,
  lockProblems,
  nodeProblems,
  ranked,
  tenantProblems,
  type Problem,
} from "./model/problems.ts";
import type { Activity, Limits, Me, Tenant, Usage } from "./model/responses.ts";
import { FAST_MS, isDenied, SLOW_MS, usePoll, type Polled } from "./poll.ts";
import { useRecentProblems } from "./problem-memory.ts";
import type { Route } from "./route.ts";

/** The period of the history that the Overview covers, and how often it is read. */
export const RECENT = { from: "24h ago", everyMs: 15_000 } as const;

export interface Context {
  readonly params: Route["params"];
  readonly me: Polled<Me>;
  /** True for a tenant's user, who cannot see the cluster or other tenants. */
  readonly isConfined: boolean;
  /** The tenant whose locks are shown, or an empty string. */
  readonly tenant: string;
  readonly cluster: Polled<ClusterView>;
  readonly activity: Polled<Activity>;
  readonly tenants: Polled<readonly Tenant[]>;
  readonly isHistoryOff: boolean;
  readonly problems: readonly Problem[];
  /** The sources of `problems` that the user may read. */
  readonly checks: readonly Polled<unknown>[];
}

export function useDashboard({ params }: Route): Context {
  const me = usePoll("", async (signal) => get<Me>("v1/me", {}, signal), FAST_MS);
  const own = me.data?.tenant;
  const isConfined = typeof own === "string";
  const tenant = own ?? params["tenant"] ?? "";
  const ofCluster = <T>(load: (signal: AbortSignal) => Promise<T>): Polled<T> =>
    usePoll("", own === null ? load : null, FAST_MS);
  const cluster = ofCluster(async (signal) => get<ClusterView>("v1/cluster", {}, signal));
  const activity = ofCluster(async (signal) => get<Activity>("v1/activity", {}, signal));
  const all = ofCluster(loadTenants);
  const { limits, usage } = me.data ?? {};
  const tenants = isConfined ? { ...me, data: limits && usage ? [{ limits, usage }] : [] } : all;

  // Only the warnings of the answer are needed.
  const query = { from: RECENT.from, count: 1, tenant };
  const recent = usePoll(
    tenant,
    own === undefined ? null : async (signal) => get<HistoryAnswer>("v1/history", query, signal),
    RECENT.everyMs,
  );
  const stats = useStats(own === undefined ? null : "");
  const user = me.data?.user;
  const problems = ranked([
    ...useRecentProblems(
      user,
      "cluster",
      cluster.data && clusterProblems(cluster.data, cluster.updatedMs),
    ),
    ...useRecentProblems(user, "node", activity.data && nodeProblems(activity.data)),
    ...useRecentProblems(user, "tenants", tenants.data?.flatMap(tenantProblems)),
    ...useRecentProblems(user, "history", recent.data && gapProblems(recent.data)),
    ...useRecentProblems(user, "locks", stats.data && lockProblems(stats.data)),
  ]);
  // The status is 400 if the node collects no statistics.
  const sources = [me, cluster, activity, tenants, ...(stats.error?.status === 400 ? [] : [stats])];
  return {
    ...{ params, me, isConfined, tenant, cluster, activity, tenants, problems },
    isHistoryOff: recent.error?.code === "NOHISTORY",
    checks: isConfined ? [me] : sources.filter((one) => !isDenied(one)),
  };
}

/** An empty `tenant` selects everything that the user may see, and null nothing. */
export function useStats(tenant: string | null, hour = false): Polled<LockStats> {
  const query = { tenant: tenant ?? "", hour, allTenants: true, escaped: true };
  return usePoll(
    JSON.stringify(query),
    tenant === null ? null : async (signal) => get<LockStats>("v1/lock-stats", query, signal),
    SLOW_MS,
  );
}

async function loadTenants(signal: AbortSignal): Promise<readonly Tenant[]> {
  const found = await get<{ tenants: Limits[]; usage: Usage[] }>(
    "v1/tenants",
    { usage: true },
    signal,
  );
  return found.tenants.flatMap((limits) => {
    const usage = found.usage.find(({ name }) => name === limits.name);
    return usage === undefined ? [] : [{ limits, usage }];
  });
}
