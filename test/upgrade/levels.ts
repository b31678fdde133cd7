/** The feature levels of a cluster whose nodes may run different releases. */
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { until } from "../support/until.ts";

/** Returns the distinct feature levels of the groups that the given nodes host. A node that is down counts as 0. */
export async function levelsOf(cluster: PaxlockCluster, ids = cluster.ids): Promise<number[]> {
  const statuses = await Promise.all(ids.map(async (id) => cluster.status(id)));
  const levels = statuses.flatMap(
    (status) =>
      status?.groups.filter(({ hosted }) => hosted !== false).map((group) => group.featureLevel) ??
      0,
  );
  return [...new Set(levels)];
}

export async function untilLevel(
  cluster: PaxlockCluster,
  level: number,
  ids = cluster.ids,
): Promise<void> {
  let found: number[] = [];
  await until(
    () => `all groups have feature level ${level}, not ${found.join(" or ")}`,
    async () => (found = await levelsOf(cluster, ids)).join() === String(level),
  );
}
