/** Decides whether stopping a node would cost a group its majority. */
import type { ClusterView } from "./cluster-view.ts";
import { isBehind } from "./cluster-view.ts";

/**
 * Returns the reason why the node that was asked should keep running, or null. Waiting cannot help a group that has
 * already lost its majority, or that has only one voter.
 */
export function stopObstacle({ asked, nodes, groups }: ClusterView): string | null {
  const works = (id: number): boolean =>
    nodes.some(({ node, diskFailure }) => node === id && diskFailure === "");
  for (const { group, members } of groups) {
    const voters = members.filter(({ voter }) => voter);
    const working = voters.filter(({ node }) => works(node));
    const isMajority = (count: number): boolean => count > voters.length / 2;
    if (voters.length === 1 || !isMajority(working.length)) continue;
    if (!working.some(({ node }) => node === asked)) continue;
    const others = working.filter((member) => member.node !== asked && !isBehind(member));
    if (isMajority(others.length)) continue;
    return `without node ${asked}, only ${others.length} of the ${voters.length} voters of group ${group} would be running and caught up`;
  }
  return null;
}
