/** Builds the reply to PAXOS.STATUS from this node's view of the cluster. */
import type { NodeId } from "../base/ids.ts";
import type { GroupStatus, MemberNode, NodeStatus } from "../commands/paxos-status.ts";
import { describeBallot } from "../paxos/ballot.ts";
import type { NodeContext } from "../router/node-context.ts";
import type { GroupReplica } from "../replica/group-replica.ts";

export function nodeStatus(context: NodeContext, startedAtMs: number): NodeStatus {
  const { self, members, groups, outbound, clock, options } = context;
  const { cluster = "", version = "", clients = { host: "", ports: new Map() } } = options;
  const nodes = members.map(({ id, address, voter }): MemberNode => ({
    node: id,
    address,
    connected: id === self || outbound.isConnected(id),
    voter,
    featureLevel: supportedLevel(context, id),
  }));
  return {
    node: self,
    cluster,
    version,
    clients,
    uptimeMs: clock.monotonicMs() - startedAtMs,
    diskFailure: context.diskFailure,
    rescuesDefaultUser: options.rescuesDefaultUser ?? false,
    nodes,
    groups: groups.map((group) => groupStatus(context, group)),
  };
}

/** Returns the highest feature level that a node supports, as sent in its handshake, or 0 if it is disconnected. */
function supportedLevel({ self, groups, outbound }: NodeContext, node: NodeId): number {
  if (node === self) return groups[0]?.machine.featureLevel ?? 0;
  return outbound.isConnected(node) ? outbound.featureLevelOf(node) : 0;
}

function groupStatus(context: NodeContext, group: GroupReplica): GroupStatus {
  const { paxos, machine, members } = group;
  const { self, clock, storage } = context;
  const leaseMs = paxos.leaseValidUntil - clock.monotonicMs();
  return {
    group: group.id,
    role: paxos.role,
    leader: group.leaderless ? 0 : group.leader,
    ballot: paxos.ballot === 0 ? "-" : describeBallot(paxos.ballot),
    chosenSlot: paxos.chosenSlot,
    appliedSlot: machine.appliedSlot,
    // A single-node cluster has an infinite lease, which is reported as 0.
    leaseMs: Number.isFinite(leaseMs) ? leaseMs : 0,
    logBytes: storage.logBytes(group.id),
    refusesWrites: group.diskRefusal !== null,
    featureLevel: machine.level,
    members: members.map(({ id, voter }) => ({
      node: id,
      voter,
      chosenSlot: id === self || paxos.isLeader ? paxos.chosenAt(id) : -1,
    })),
  };
}
