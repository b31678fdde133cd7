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
  /** The IDs of the clusters that this one has replaced through a restore. */
  readonly replaces: readonly string[];
}

export const EMPTY_ROSTER: Roster = { directories: new Map(), replaces: [] };
