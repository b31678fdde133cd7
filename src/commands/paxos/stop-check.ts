/** Decides whether stopping a node would cost a group its majority. */
import type { ClusterView } from "./cluster-view.ts";
import { isBehind } from "./tolerance.ts";

/** The admin command behind PAXOS.STATUS BEFORE-STOP. */
export const BEFORE_STOP = "paxos.before-stop";

/**
 * Returns the reason why the node that was asked should keep running, or null. Waiting cannot help a group that has
 * already lost its majority, or that has only one voter.
 */
export function stopObstacle({ asked, nodes, groups }: ClusterView): string | null {
  const works = (id: number): boolean =>
    nodes.some(({ node, diskFailure }) => node === id && diskFailure === "");
  const stopping = nodes.filter((node) => node.stopping).map(({ node }) => node);
  for (const { group, members } of groups) {
    const voters = members.filter(({ voter }) => voter);
    const working = voters.filter(({ node, diverged }) => works(node) && !diverged);
    const isMajority = (count: number): boolean => count > voters.length / 2;
    if (voters.length === 1 || !isMajority(working.length)) continue;
    if (!working.some(({ node }) => node === asked)) continue;
    const others = working.filter((member) => member.node !== asked && !isBehind(member));
    const staying = others.filter(({ node }) => !stopping.includes(node));
    if (isMajority(staying.length)) continue;
    const rival = others.find(({ node }) => stopping.includes(node));
    const cause = rival === undefined ? "" : `, because node ${rival.node} is about to stop`;
    return `without node ${asked}, only ${staying.length} of the ${voters.length} voters of group ${group} would be running and caught up${cause}`;
  }
  return null;
}
