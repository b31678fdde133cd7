/** Removes the members whose pods the StatefulSet no longer has. */
import { readStatus, type NodeStatus } from "../../admin/status.ts";
import { CommandFailed, UsageError } from "../output/complain.ts";
import type { Request } from "../init/users.ts";

export const CLIENT_PORT = 6379;

const POD_ADDRESS = /^(?<set>.+)-(?<ordinal>\d+)\.\k<set>-nodes:\d+$/;

export interface PodName {
  /** The name of the StatefulSet, and of its Service for clients. */
  readonly set: string;
  readonly ordinal: number;
}

/** Returns null unless the peer address is that of one of the chart's pods. */
export function findPodAt(address: string): PodName | null {
  const { set, ordinal } = POD_ADDRESS.exec(address)?.groups ?? {};
  return set === undefined ? null : { set, ordinal: Number(ordinal) };
}

export function podAt(address: string): PodName {
  const pod = findPodAt(address);
  if (pod !== null) return pod;
  throw new UsageError(`the peer address "${address}" is not of the form NAME-1.NAME-nodes:16379`);
}

export async function clusterStatus(request: Request): Promise<NodeStatus> {
  const status = readStatus(await request("PAXOS.STATUS"));
  if (status === null) throw new CommandFailed("cannot parse the reply to PAXOS.STATUS");
  return status;
}

/**
 * Starts the next removal, and returns what remains to be done, or null. The caller repeats it with the current
 * `replicas`. The cluster rejects a removal that would cost it the majority.
 */
export async function removeSurplus(
  request: Request,
  set: string,
  replicas: number,
): Promise<string | null> {
  const status = await clusterStatus(request);
  const surplus = status.nodes
    .filter(({ address }) => {
      const pod = findPodAt(address);
      return pod?.set === set && pod.ordinal > replicas;
    })
    // Nodes that are down go first, so that every step has a working majority.
    .sort((a, b) => Number(a.connected) - Number(b.connected))
    .map(({ node }) => String(node));
  const [next] = surplus;
  if (next === undefined) return null;
  // With placement, replicas must not move to a node that leaves next.
  if (status.replicas !== undefined && surplus.length > 1)
    await request("PAXOS.REMOVENODE", "DRAIN", ...surplus);
  await request("PAXOS.REMOVENODE", next);
  return `removing node ${next}, because there are only ${replicas} replicas`;
}
