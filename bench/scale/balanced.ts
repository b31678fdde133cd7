/** Waits for the balancer. */
import type { RawReply } from "../../src/client/connections/link.ts";
import { readRoutes } from "../../src/client/requests/replies.ts";
import type { PaxlockCluster } from "../../test/support/paxlock-cluster.ts";
import { untilWith } from "../../test/support/until.ts";
import { ask } from "./testbed.ts";

const until = untilWith({ everyMs: 500, slowestMs: 500, limitMs: 300_000 });

/** Waits until every node hosts a group with slots, and the balancer has nothing to do. */
export async function untilBalanced(cluster: PaxlockCluster): Promise<void> {
  await until("placement is on", async () => (await ask(cluster, "PAXOS.REPLICAS")) === 3);
  if (cluster.ids.length === 3) return;
  await until("the balancer has used all nodes", async () => {
    const { routes } = readRoutes((await ask(cluster, "LOCK.ROUTES")) as RawReply);
    const hosts = routes.filter(({ ranges }) => ranges.length > 0).map((route) => route.hosts);
    if (hosts.some(({ length }) => length !== 3)) return false;
    if (new Set(hosts.flat()).size < cluster.ids.length) return false;
    return JSON.stringify(await ask(cluster, "PAXOS.BALANCE")).includes('"balanced');
  });
}
