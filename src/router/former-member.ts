/** Recognises removed nodes, from the records of group 0. */
import type { NodeId } from "../base/ids.ts";
import { partOfNode } from "../machine/split/sides.ts";
import type { NodeContext } from "./node-context.ts";

/** True if `node` was a member and has been removed. A node that left in a split was not removed. */
export function isFormerMember({ members, catalog, routes }: NodeContext, node: NodeId): boolean {
  if (!catalog.roster.directories.has(node) || members.some(({ id }) => id === node)) return false;
  return partOfNode(routes.map, node) === undefined;
}
