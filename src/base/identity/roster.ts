/** The replicated facts by which a handshake recognises a node that must not serve. They are stored in group 0. */
import type { ClusterName } from "./cluster-identity.ts";
import type { NodeId } from "../ids.ts";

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

/** Marks an ancestor of a replaced cluster. The parent of a split keeps serving, so a restore does not replace it. */
export const ANCESTOR_PREFIX = "ancestor=";

/** Names a replaced cluster: one entry each for its ID, any identity, its known data directories and its ancestors. */
export function replacedEntries(
  { name, identity, ancestors = [] }: ClusterName & { readonly ancestors?: readonly string[] },
  directories: Roster["directories"],
): string[] {
  const members = [...directories].map(([node, { id }]) => `${name} ${node} ${id}`);
  const inherited = ancestors.map((ancestor) => ANCESTOR_PREFIX + ancestor);
  return [name, ...(identity === "" ? [] : [identity]), ...members, ...inherited];
}

/**
 * Returns the data directories that the restored copies list for a replaced cluster, or null if this cluster has not
 * replaced one with that ID. Copies from below feature level 9 list none.
 */
export function replacedDirectories(
  { replaces }: Roster,
  cluster: string,
): ReadonlyMap<NodeId, string> | null {
  if (!replaces.includes(cluster)) return null;
  const entries = replaces.filter((entry) => entry.startsWith(`${cluster} `));
  return new Map(
    entries.map((entry) => {
      const [node, ...id] = entry.slice(cluster.length + 1).split(" ");
      return [Number(node), id.join(" ")];
    }),
  );
}
