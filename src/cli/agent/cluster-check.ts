/** Compares the cluster that an agent uses with the one that its files name, or that a connection has reached. */
import type { IdentityReply } from "../../admin/replies.ts";
import { IDENTITY } from "../../admin/replies.ts";
import type { ClusterName } from "../../base/identity/cluster-identity.ts";
import {
  describeCluster,
  IDENTITY_DIGITS,
  isIdentity,
} from "../../base/identity/cluster-identity.ts";
import type { Millis } from "../../base/ids.ts";
import type { Configuration } from "../../config/configuration.ts";
import { NodeClient, NodeUnreachable } from "../connection/node-client.ts";
import type { Target } from "../connection/target.ts";
import { UsageError } from "../output/complain.ts";
import type { SplitOptions } from "../own-options.ts";

/** A listed node may be down, and must not use up the time that `--ready` has. */
const ASK_MS: Millis = 300;

/** Returns an empty string if none is configured. Throws a `UsageError` if it is invalid. */
export function configuredIdentity({ own }: SplitOptions, { client }: Configuration): string {
  const given = own.get("cluster-identity");
  if (given === undefined || isIdentity(given)) return given ?? client.clusterIdentity ?? "";
  throw new UsageError(
    `--cluster-identity needs the ${IDENTITY_DIGITS} digits that PAXOS.IDENTITY returns`,
  );
}

/**
 * Returns the problem, or null. `used` is the reply to PAXOS.IDENTITY through the agent.
 * `identity` is the configured one or empty, and `listed` has the configured addresses.
 */
export async function clusterProblem(
  used: IdentityReply,
  identity: string,
  listed: Target | null,
): Promise<string | null> {
  if (identity !== "" && identity === used.identity) return null;
  const problem = (other: string): string =>
    `its files name another cluster, ${other}, but it uses ${describeCluster(used)}; restart the agent, unless another agent has its address`;
  if (identity !== "" && !used.predecessors.includes(identity)) return problem(identity);
  // After a split, both sides descend from the configured cluster.
  const replies = listed === null ? [] : await askNodes(listed);
  const [other] = replies;
  const isListed = replies.some((reply) => reply.identity === used.identity);
  return other === undefined || isListed ? null : problem(describeCluster(other));
}

/** Rejects with {@link NodeUnreachable} unless the connection leads to `own` [S11]. */
export async function requireCluster(
  client: Pick<NodeClient, "call">,
  own: ClusterName | null,
): Promise<void> {
  const reached = IDENTITY.decode(await client.call("PAXOS.IDENTITY"));
  if (reached === undefined || reached.identity !== own?.identity)
    throw new NodeUnreachable("the node belongs to another cluster");
}

/** Returns the replies of the nodes that have an identity. No password is sent, because they may be of any cluster. */
async function askNodes({ endpoints, tls }: Target): Promise<IdentityReply[]> {
  const replies = endpoints.map(async (endpoint) => {
    let client: NodeClient | null = null;
    try {
      client = await NodeClient.open({ ...endpoint, password: "", tls }, ASK_MS);
      return IDENTITY.decode(await client.call("PAXOS.IDENTITY")) ?? [];
    } catch (thrown) {
      if (thrown instanceof NodeUnreachable) return [];
      throw thrown;
    } finally {
      client?.close();
    }
  });
  return (await Promise.all(replies)).flat().filter((reply) => reply.identity !== "");
}
