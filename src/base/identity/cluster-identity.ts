/** A node's description of its cluster, by which an agent distinguishes that cluster from all others. */
import type { NodeId } from "../ids.ts";

export interface ClusterName {
  /** The value of `--cluster-id`, which many clusters share. */
  readonly name: string;
  /** Random. Empty until the cluster has recorded its members. */
  readonly identity: string;
}

export interface ClusterIdentity extends ClusterName {
  /** The identities and the names of the clusters that restores have replaced with this one. */
  readonly replaces: readonly string[];
  /** The identities of the clusters from which splits have led to this one or to a replaced one, and of their predecessors. */
  readonly ancestors: readonly string[];
  /** The nodes that a split has given to this cluster. */
  readonly founders: readonly NodeId[];
}

export const IDENTITY_DIGITS = 32;

/** Starts the problem that an agent reports until it is restarted. Nodes recognise it, so it must not change. */
export const OTHER_CLUSTER_FILES = "the agent's files name another cluster";

export function isIdentity(text: string): boolean {
  return text.length === IDENTITY_DIGITS && /^[0-9a-f]+$/.test(text);
}

/** Returns the identities of a cluster and of all its predecessors, starting with its own. */
export function identitiesOf({ identity, replaces, ancestors }: ClusterIdentity): string[] {
  return [identity, ...replaces, ...ancestors].filter(isIdentity);
}

export function withoutIdentity(name: string): ClusterIdentity {
  return { name, identity: "", replaces: [], ancestors: [], founders: [] };
}

/** Names a cluster in a message. */
export function describeCluster({ name, identity }: ClusterName): string {
  return name === "" || identity === "" ? name + identity : `${name} (${identity})`;
}
