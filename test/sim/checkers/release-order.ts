/** The common part of the checkers of pipelined releases. */
import { FEATURES } from "../../../src/machine/feature-level.ts";
import type { SimNode } from "../sim-node.ts";

export const RELEASE_ORDER =
  "no command takes effect after a later release of its connection [S12]";

/** True once every node knows that all groups have the feature level for that rule. */
export function ordersReleases(nodes: readonly SimNode[]): boolean {
  const cores = nodes.flatMap(({ core }) => core ?? []);
  const groups = cores.flatMap((core) => core.groups);
  return groups.length > 0 && groups.every(({ summary }) => summary.level >= FEATURES.releaseOrder);
}
