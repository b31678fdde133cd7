/** What the administrator's directory records about a cluster, in `admin/cluster.json`. */
import { formatEndpoint, formatPeers } from "../../base/address.ts";
import type { NodeId } from "../../base/ids.ts";
import { CommandFailed } from "../output/complain.ts";
import { INIT_PORTS } from "../own-commands.ts";
import type { Directory } from "./directory.ts";

export const ADMIN = "admin";
export const CLUSTER_FILE = "cluster.json";

export type PortName = keyof typeof INIT_PORTS;

export interface Member {
  readonly id: NodeId;
  /** An IP address without brackets, or a host name. */
  readonly host: string;
}

export interface Cluster {
  readonly id: string;
  readonly ports: Readonly<Record<PortName, number>>;
  /** Further names in every certificate, such as that of a load balancer. */
  readonly extraHosts: readonly string[];
  readonly members: readonly Member[];
  /** IDs are never reused, so this can be above those of all members. */
  readonly lastNodeId: NodeId;
}

export function nodeDirectory({ id }: Member): string {
  return `node-${id}`;
}

export function addressOn({ ports }: Cluster, { host }: Member, port: PortName): string {
  return formatEndpoint({ host, port: ports[port] });
}

export function addressesOn(cluster: Cluster, port: PortName): string[] {
  return cluster.members.map((member) => addressOn(cluster, member, port));
}

/** Returns the value of `peers`. */
export function peersOf(cluster: Cluster): string {
  return formatPeers(
    cluster.members.map((member) => ({
      id: member.id,
      address: addressOn(cluster, member, "peer-port"),
    })),
  );
}

export function writeCluster(cluster: Cluster): string {
  return `${JSON.stringify(cluster, null, 2)}\n`;
}

export function readCluster(directory: Directory): Cluster {
  const name = `${ADMIN}/${CLUSTER_FILE}`;
  if (!directory.has(name)) {
    throw new CommandFailed(
      `${directory.path(name)} does not exist; run this command where you first ran paxlock init, or give that directory with --dir`,
    );
  }
  const cluster = parse(directory.read(name));
  if (cluster === null) throw new CommandFailed(`${directory.path(name)} is damaged`);
  return cluster;
}

function parse(text: string): Cluster | null {
  try {
    const cluster = JSON.parse(text) as Cluster;
    const { id, ports, extraHosts, members, lastNodeId } = cluster;
    const texts: unknown[] = [
      id,
      ...extraHosts.map((host) => host),
      ...members.map(({ host }) => host),
    ];
    const numbers = [
      lastNodeId,
      ...members.map((member) => member.id),
      ...Object.keys(INIT_PORTS).map((name) => ports[name as PortName]),
    ];
    const isValid =
      texts.every((each) => typeof each === "string") && numbers.every(Number.isInteger);
    return isValid && members.length > 0 ? cluster : null;
  } catch {
    // The text is not JSON, or a field is missing.
    return null;
  }
}
