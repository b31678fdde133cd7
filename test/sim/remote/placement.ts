/** Decides which groups a node of a simulated cluster hosts. */
import type { GroupId, NodeId } from "../../../src/base/ids.ts";
import type { Member } from "../../../src/paxos/members.ts";
import type { Swarm } from "../swarm.ts";

type Shape = Pick<Swarm, "remoteNodes">;

/**
 * The remote nodes have the lowest ids. Node 1 is the preferred leader of group 0, so a remote node usually maintains
 * the cluster map and searches for deadlocks.
 */
export function hosts({ remoteNodes }: Shape, node: NodeId, group: GroupId): boolean {
  return group === 0 || node > remoteNodes;
}

/** Turns the members that do not host the group into learners. They never reply, so they are never promoted. */
export function placed(shape: Shape, group: GroupId, members: readonly Member[]): Member[] {
  return members.map((one) => ({ ...one, voter: one.voter && hosts(shape, one.id, group) }));
}
