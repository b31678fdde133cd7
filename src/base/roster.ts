/** The replicated facts by which a handshake recognises a node that must not serve. They are stored in group 0. */
import type { NodeId } from "./ids.ts";

export interface MemberDirectory {
  /** The random ID that the data directory received when it was created. It never changes for a node ID. */
  readonly id: string;
  /** True once the node has left every group for good. It never becomes false again. */
  readonly isRemoved: boolean;
}

export interface Roster {
  /** The data directories of all present and former members. */
  readonly directories: ReadonlyMap<NodeId, MemberDirectory>;
  /** The clusters that this one has replaced through a restore, in the form of {@link replacedEntries}. */
  readonly replaces: readonly string[];
}

export const EMPTY_ROSTER: Roster = { directories: new Map(), replaces: [] };

/** Names a replaced cluster: one entry with its ID, and one for each known data directory. */
export function replacedEntries(cluster: string, directories: Roster["directories"]): string[] {
  return [cluster, ...[...directories].map(([node, { id }]) => `${cluster} ${node} ${id}`)];
}

/**
 * True if a peer belongs to a cluster that this one has replaced through a restore. Unrelated clusters often share the
 * default ID, so the peer's data directory must also match, if one was recorded.
 */
export function isReplaced(
  { replaces }: Roster,
  other: { readonly clusterId: string; readonly node: NodeId; readonly incarnation: string },
): boolean {
  const prefix = `${other.clusterId} ${other.node} `;
  const known = replaces.filter((entry) => entry.startsWith(prefix));
  if (known.length > 0) return known.includes(prefix + other.incarnation);
  return replaces.includes(other.clusterId);
}
