/**
 * Names the clusters that splits create. Each name contains its parent's name, so the handshake can determine
 * a cluster's ancestry from the name alone.
 */
import type { NodeId } from "../ids.ts";

/** The facts about splits that decide which peers a node accepts. */
export interface Lineage {
  readonly clusterId: string;
  /** The nodes that left the parent cluster to form this one. Empty for a cluster that was bootstrapped. */
  readonly founders: readonly NodeId[];
  /** The nodes that splits have put in other clusters. */
  readonly foreignNodes: readonly NodeId[];
}

const LAST_SPLIT = /-split\d+$/;

export function childClusterId(parent: string, split: number): string {
  return `${parent}-split${split}`;
}

/** Returns null for the name of a cluster that no split has created. */
export function parentClusterId(id: string): string | null {
  return LAST_SPLIT.test(id) ? id.replace(LAST_SPLIT, "") : null;
}

/** True if one or more splits lead from `ancestor` to `id`. */
export function isDescendantOf(id: string, ancestor: string): boolean {
  const parent = parentClusterId(id);
  return parent !== null && (parent === ancestor || isDescendantOf(parent, ancestor));
}
