/** Checks that the cluster which a copy came from is neither the target of the restore nor still running. */
import { connect } from "node:net";
import type { ClusterCopy } from "../../backup/copy.ts";
import type { Endpoint } from "../../base/address.ts";
import { formatEndpoint, parseEndpoint } from "../../base/address.ts";
import { isDescendantOf } from "../../base/lineage.ts";
import type { NodeStatus } from "../../commands/paxos-status.ts";

/** The machines of a lost cluster often drop packets, and the restore must not wait long for them. */
const PROBE_MS = 1_500;

/** Returns an error message if old nodes could join the new cluster, which the handshake prevents by name. */
export function identityError(copy: ClusterCopy, { cluster }: NodeStatus): string | null {
  const old = copy.clusterId;
  if (cluster !== old && !isDescendantOf(cluster, old) && !isDescendantOf(old, cluster))
    return null;
  return `the copy is from cluster "${old}", and nodes of that cluster could join the target, "${cluster}". Start a new cluster with empty data directories, --bootstrap restore and a different --cluster-id`;
}

/**
 * Returns the addresses of old nodes that accept connections, except those that the new cluster uses. `endpoint` is
 * the client address of the target.
 */
export async function answeringNodes(
  copy: ClusterCopy,
  target: NodeStatus,
  endpoint: Endpoint,
): Promise<string[]> {
  const peers = copy.members.map(({ address }) => address).filter((address) => address !== "");
  const inUse = [formatEndpoint(endpoint), ...target.nodes.map(({ address }) => address)];
  // A client address may be that of a load balancer, so it is used only for a standalone node, which has no other.
  const addresses = (peers.length > 0 ? peers : [copy.address]).filter(
    (address) => !inUse.includes(address),
  );
  const answers = await Promise.all(addresses.map(acceptsConnections));
  return addresses.filter((_, index) => answers[index]);
}

async function acceptsConnections(address: string): Promise<boolean> {
  const parsed = parseEndpoint(address);
  if (!parsed.ok) return false;
  const socket = connect({ ...parsed.endpoint, timeout: PROBE_MS });
  try {
    return await new Promise((resolve) => {
      socket.once("connect", () => resolve(true));
      for (const event of ["error", "timeout"]) socket.on(event, () => resolve(false));
    });
  } finally {
    socket.destroy();
  }
}
