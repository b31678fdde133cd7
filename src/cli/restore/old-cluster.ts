/** Contacts the node addresses stored in a backup, to find out whether the original cluster has stopped. */
import { connect } from "node:net";
import type { ClusterCopy } from "../../backup/copy.ts";
import type { Probe } from "../../backup/restore-plan.ts";
import type { Endpoint } from "../../base/address.ts";
import { formatEndpoint, parseEndpoint } from "../../base/address.ts";
import type { NodeStatus } from "../../admin/status.ts";
import { readStatus } from "../../admin/status.ts";
import type { NodeAddress } from "../connection/node-client.ts";
import { NodeClient, NodeUnreachable } from "../connection/node-client.ts";

/** The machines of a lost cluster often drop packets, and the restore must not wait long for them. */
const PROBE_MS = 1_500;

const LOOPBACK = /^(localhost:|127\.|\[::1\])/;

type Finding = Omit<Probe, "address">;

const STOPPED: Finding = { state: "stopped", detail: "" };

export interface NewCluster {
  readonly status: NodeStatus;
  /** The client address that the command is connected to. */
  readonly endpoint: Endpoint;
  readonly tls: NodeAddress["tls"];
}

/** Checks whether the old cluster's nodes still run. Skips the new cluster's addresses, where no old node can listen. */
export async function probeOldCluster(
  copy: Pick<ClusterCopy, "clusterId" | "members" | "address">,
  target: NewCluster,
): Promise<Probe[]> {
  const contacted = formatEndpoint(target.endpoint);
  const inUse = ["", contacted, ...target.status.nodes.map(({ address }) => address)];
  const all = [...copy.members.map(({ address }) => address), copy.address];
  const addresses = all.filter((address) => !inUse.includes(address));
  // The old cluster may have run on another machine than this command.
  const isLocal = all.every((address) => address === "" || LOOPBACK.test(address));
  const isInconclusive = isLocal && !LOOPBACK.test(contacted);
  const probe = async (address: string): Promise<Probe> => {
    const parsed = parseEndpoint(address);
    if (!parsed.ok) return { address, state: "unknown", detail: "is not a valid address" };
    let finding = await tryConnect(parsed.endpoint);
    if (finding.state === "running" && address === copy.address) {
      finding = await identify(parsed.endpoint, copy.clusterId, target);
    }
    if (finding.state !== "stopped" || !isInconclusive) return { address, ...finding };
    return { address, state: "unknown", detail: "may have been on another machine" };
  };
  return Promise.all(addresses.map(probe));
}

/** Probes a port. The node counts as stopped only if the connection is refused, which proves that nothing listens. */
async function tryConnect(endpoint: Endpoint): Promise<Finding> {
  const socket = connect({ ...endpoint, timeout: PROBE_MS });
  try {
    return await new Promise((resolve) => {
      socket.once("connect", () => resolve({ state: "running", detail: "accepts connections" }));
      socket.once("timeout", () => resolve({ state: "unknown", detail: "does not respond" }));
      socket.on("error", ({ code }: NodeJS.ErrnoException) => {
        const detail = `cannot be reached (${code})`;
        resolve(code === "ECONNREFUSED" ? STOPPED : { state: "unknown", detail });
      });
    });
  } finally {
    socket.destroy();
  }
}

/**
 * Finds out, without sending a password, which cluster answers at an old client address. The address may belong to a
 * load balancer that now leads to the new cluster.
 */
async function identify(endpoint: Endpoint, old: string, target: NewCluster): Promise<Finding> {
  let client: NodeClient | null = null;
  try {
    client = await NodeClient.open({ ...endpoint, password: "", tls: target.tls }, PROBE_MS);
    // PAXOS.HEALTH needs no login.
    const health = await client.call("PAXOS.HEALTH");
    if (typeof health === "string" && health.startsWith("OK restore")) return STOPPED;
    const cluster = readStatus(await client.call("PAXOS.STATUS"))?.cluster;
    if (cluster === old) return { state: "running", detail: "is a node of that cluster" };
    if (cluster === target.status.cluster) return STOPPED;
    // A third cluster may have been restored from the old one, and may now serve the old cluster's clients.
    if (cluster !== undefined) return { state: "unknown", detail: `leads to cluster ${cluster}` };
    if (health === "OK" && target.status.recovery !== undefined) {
      return { state: "running", detail: "is a node in service" };
    }
  } catch (thrown) {
    if (!(thrown instanceof NodeUnreachable)) throw thrown;
  } finally {
    client?.close();
  }
  return { state: "unknown", detail: "accepts connections but does not name its cluster" };
}
