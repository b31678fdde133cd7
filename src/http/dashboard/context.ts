/** The data that the header and all views share. It is polled regardless of which view is open. */
import type { HistoryAnswer } from "../../base/history-query.ts";
import type { ClusterView } from "../../commands/paxos/cluster-view.ts";
import { get } from "./api.ts";
import {
  clusterProblems,
  gapProblems,
  nodeProblems,
  tenantProblems,
  type Problem,
} from "./model/problems.ts";
import type { Activity, Limits, Me, Tenant, Usage } from "./model/responses.ts";
import { FAST_MS, isDenied, usePoll, type Polled } from "./poll.ts";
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
  const problems = useRecentProblems(me.data?.user, [
    ...(cluster.data === undefined ? [] : clusterProblems(cluster.data, cluster.updatedMs)),
    ...(activity.data === undefined ? [] : nodeProblems(activity.data)),
    ...(tenants.data ?? []).flatMap(tenantProblems),
    ...(recent.data === undefined ? [] : gapProblems(recent.data)),
  ]);
  return {
    ...{ params, me, isConfined, tenant, cluster, activity, tenants, problems },
    isHistoryOff: recent.error?.code === "NOHISTORY",
    checks: isConfined ? [me] : [me, cluster, activity, tenants].filter((one) => !isDenied(one)),
  };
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
