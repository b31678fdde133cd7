/** What the administrator's directory records about a cluster, in `admin/cluster.json`. */
import { formatEndpoint, formatPeers } from "../../base/address.ts";
import { errorMessage } from "../../base/error-message.ts";
import type { NodeId } from "../../base/ids.ts";
import { CommandFailed } from "../output/complain.ts";
import { INIT_PORTS } from "../commands/init.ts";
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
  if (typeof cluster !== "string") return cluster;
  throw new CommandFailed(`${directory.path(name)} is damaged: ${cluster}`);
}

/** Returns a string that describes the first problem if the text is invalid. */
function parse(text: string): Cluster | string {
  let cluster: unknown;
  try {
    cluster = JSON.parse(text);
  } catch (thrown) {
    return `it is not valid JSON (${errorMessage(thrown as Error).replaceAll(/\p{Cc}+/gu, " ")})`;
  }
  const ports = Object.fromEntries(Object.keys(INIT_PORTS).map((name) => [name, 0]));
  const model = { id: "", ports, extraHosts: [""], members: [{ id: 0, host: "" }], lastNodeId: 0 };
  const [problem] = differences(cluster, model, "");
  return (
    problem ??
    ((cluster as Cluster).members.length === 0 ? "members is empty" : (cluster as Cluster))
  );
}

/** Describes the fields of `value` that lack the type that they have in `model`. */
function differences(value: unknown, model: unknown, path: string): string[] {
  if (value === undefined) return [`${path} is missing`];
  if (typeof model === "string")
    return typeof value === "string" ? [] : [`${path} must be a string`];
  if (typeof model === "number")
    return Number.isInteger(value) ? [] : [`${path} must be a whole number`];
  if (Array.isArray(model)) {
    if (!Array.isArray(value)) return [`${path} must be a list`];
    return value.flatMap((item, index) => differences(item, model[0], `${path}[${index}]`));
  }
  if (typeof value !== "object" || value === null) return [`${path || "it"} must be an object`];
  return Object.entries(model as object).flatMap(([name, field]) =>
    differences(
      (value as Record<string, unknown>)[name],
      field,
      path === "" ? name : `${path}.${name}`,
    ),
  );
}
