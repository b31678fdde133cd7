/** Computes how many more node failures a cluster survives, and what to do about groups that have lost their majority. */
import type { GroupId, NodeId } from "../../base/ids.ts";

/** The fields of `cluster-view.ts` that decide whether a group has a majority. */
interface NodeHealth {
  readonly node: NodeId;
  readonly state: "up" | "down";
  readonly diskFailure: string | null;
}

interface Member {
  readonly node: NodeId;
  readonly voter: boolean;
  readonly behind: number | null;
  readonly diverged?: boolean;
}

interface GroupHealth {
  readonly group: GroupId;
  readonly leaseMs: number | null;
  readonly members: readonly Member[];
  readonly hosts?: readonly NodeId[];
}

/** Under load a group commits a few hundred log entries between the reports of two healthy nodes. */
const BEHIND_ENTRIES = 256;

export interface Tolerance {
  /** Every group keeps its majority if this many more nodes fail, whichever nodes they are. */
  readonly failures: number;
  /** The group with the fewest working voters to spare. The lowest id wins a tie. */
  readonly weakestGroup: GroupId;
  /** The voters of that group that are up, have caught up and can write to their disks. */
  readonly workingVoters: number;
  readonly voters: number;
  /** The groups in which half of the voters or more are down. */
  readonly lostGroups: readonly GroupId[];
}

/** A diverged member counts as behind, because it receives no more entries. */
export function isBehind({ behind, diverged = false }: Member): boolean {
  return diverged || (behind !== null && behind > BEHIND_ENTRIES);
}

export function toleranceOf(
  nodes: readonly NodeHealth[],
  groups: readonly GroupHealth[],
): Tolerance {
  const works = (member: Member): boolean =>
    !isBehind(member) && nodes.find(({ node }) => node === member.node)?.diskFailure === "";
  const counts = groups.map((group) => {
    const voters = votersOf(group);
    const working = voters.filter(works).length;
    const spare = working - Math.floor(voters.length / 2) - 1;
    return { group: group.group, voters: voters.length, working, spare };
  });
  const [weakest] = counts.sort((a, b) => a.spare - b.spare);
  return {
    failures: Math.max(0, weakest?.spare ?? 0),
    weakestGroup: weakest?.group ?? 0,
    workingVoters: weakest?.working ?? 0,
    voters: weakest?.voters ?? 0,
    lostGroups: groups.filter((group) => isLost(group, nodes)).map(({ group }) => group),
  };
}

/**
 * Names the next step for each lost group. If group 0 is lost, only it is reported, because no other group can then be
 * abandoned.
 */
export function lostGroupProblems(
  nodes: readonly NodeHealth[],
  groups: readonly GroupHealth[],
): string[] {
  const lost = groups.filter((group) => isLost(group, nodes));
  return (lost[0]?.group === 0 ? lost.slice(0, 1) : lost).map((group) => {
    const down = downVoters(group, nodes);
    const lastResort =
      group.group === 0
        ? "run paxlock restore in a new cluster"
        : group.hosts === undefined
          ? "take the surviving data directories to paxlock restore"
          : `run paxlock abandon ${group.group}`;
    return (
      `group ${group.group} has lost its majority: restart or reconnect ` +
      `${down.length === 1 ? "node" : "nodes"} ${down.join(", ")}. ` +
      `Only if the majority is lost for good, ${lastResort}`
    );
  });
}

/** Returns a group's voters, or else its assigned hosts, which may be all that a node without a replica knows. */
function votersOf({ members, hosts = [] }: GroupHealth): readonly Member[] {
  if (members.length > 0) return members.filter(({ voter }) => voter);
  return hosts.map((node) => ({ node, voter: true, behind: null }));
}

function downVoters(group: GroupHealth, nodes: readonly NodeHealth[]): NodeId[] {
  return votersOf(group)
    .map(({ node }) => node)
    .filter((id) => nodes.find(({ node }) => node === id)?.state !== "up");
}

/**
 * True if at least half of a group's voters are down and its leader has no lease. A lease proves a majority, even if
 * the node that was asked cannot reach those voters.
 */
function isLost(group: GroupHealth, nodes: readonly NodeHealth[]): boolean {
  const down = downVoters(group, nodes).length;
  return down > 0 && 2 * down >= votersOf(group).length && (group.leaseMs ?? 0) === 0;
}
