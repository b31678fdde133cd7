/** Splits the tenant off to a cluster of its own, as `paxlock split --force` does. */
import type { NodeId } from "../../../src/base/ids.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { MapReply } from "../../../src/base/reply.ts";
import { isError } from "../../../src/base/reply.ts";
import type { SimCluster } from "../disaster/sim-cluster.ts";

export const LEAVING_NODES: readonly NodeId[] = [4, 5, 6];

const ASK_EVERY_MS = 100;

/** Returns a function that describes the unfinished split, or returns null once it is done. */
export function startSplit(cluster: SimCluster, random: Prng, tenant: string): () => string | null {
  const request = ["NODES", ...LEAVING_NODES.map(String), "TENANTS", tenant];
  const staying = cluster.nodes.filter(({ id }) => !LEAVING_NODES.includes(id));
  let unrest: string | null = "the split has not started";
  const ask = (): void => {
    if (unrest === null) return;
    const node = random.pick(staying);
    const send = (...words: readonly string[]): void =>
      node.admin(["PAXOS.SPLIT", ...words], { resolve: () => undefined });
    node.admin(["PAXOS.SPLIT", "CHECK", ...request], {
      resolve: (reply) => {
        const stage = isError(reply)
          ? reply.text
          : new Map((reply as MapReply).entries).get("stage");
        if (unrest === null) return;
        unrest = stage === "done" ? null : `the split is at ${JSON.stringify(stage)}`;
        if (stage === "planned") send("START", ...request);
        else if (stage === "ready") send("COMMIT", "FORCE");
        else if (stage === "done") cluster.tally.add("splits");
      },
    });
    cluster.events.in(ASK_EVERY_MS * 1000, ask);
  };
  ask();
  return () => unrest;
}
