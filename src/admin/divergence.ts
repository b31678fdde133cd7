/** Describes mismatches between replicas, with the operator's next step, for the log and `paxlock status`. */
import { groupBy } from "../base/collections/group-by.ts";
import type { GroupId, NodeId } from "../base/ids.ts";
import type { DivergenceStatus, NodeStatus } from "./status.ts";

const NOT_ENFORCED = "--replica-mismatch warn lets them serve, so a lock can have two owners";

/** One replica's findings. */
export interface Finding extends DivergenceStatus {
  readonly node: NodeId;
  readonly group: GroupId;
  /** True if a majority of the voters is running without the nodes that differ from this replica. */
  readonly hasMajority: boolean;
}

export function findingsOf(statuses: readonly Pick<NodeStatus, "node" | "groups">[]): Finding[] {
  const running = new Set(statuses.map(({ node }) => node));
  return statuses.flatMap(({ node, groups }) =>
    groups.flatMap(({ group, members, divergence }) => {
      if (!divergence) return [];
      const differing = new Set(divergence.mismatches.map((mismatch) => mismatch.node));
      const voters = members.filter(({ voter }) => voter).map((member) => member.node);
      const usable = voters.filter((id) => running.has(id) && !differing.has(id));
      return { ...divergence, node, group, hasMajority: 2 * usable.length > voters.length };
    }),
  );
}

/** Returns the members that do not count towards their group's majority. The findings must be of one group. */
export function excludedNodes(findings: readonly Finding[]): NodeId[] {
  const enforced = findings.filter(({ isEnforced }) => isEnforced);
  const quarantined = enforced.filter(({ isQuarantined }) => isQuarantined);
  return sorted([...outvotedNodes(enforced), ...quarantined.map(({ node }) => node)]);
}

/** Returns one sentence for each group whose replicas differ. */
export function divergenceProblems(findings: readonly Finding[]): string[] {
  return [...groupBy(findings, ({ group }) => group)].map(([group, own]) => describe(group, own));
}

/** The reason that clients and health checks get from a node with a quarantined replica. */
export function quarantineReason(group: number): string {
  return `this node's replica of group ${group} has diverged and is quarantined`;
}

/** Describes the findings of one replica, which cannot tell whether the other members agree among themselves. */
export function localProblem({ isEnforced, isQuarantined, mismatches }: DivergenceStatus): string {
  const others = nodeList(sorted(mismatches.map(({ node }) => node)));
  if (isQuarantined) {
    return "the local replica has diverged and is quarantined: keep the data directory as evidence, and run paxlock status. If a majority of the other replicas agrees, stop and replace this node, and otherwise restore the cluster";
  }
  if (!isEnforced) return `the local replica differs from ${others}, but ${NOT_ENFORCED}`;
  return mismatches.every(({ isOutvoted }) => isOutvoted)
    ? `the local replica differs from ${others}, and a majority has agreed with it: run paxlock status. If that majority is still running, stop and replace ${others}`
    : `the local replica differs from ${others}, and is suspended until a majority agrees with it: start the voters that are down, and run paxlock status`;
}

function describe(group: GroupId, findings: readonly Finding[]): string {
  const mismatches = findings.flatMap((finding) => finding.mismatches);
  const index = Math.min(...mismatches.map((mismatch) => mismatch.index));
  const place = `in group ${group}${mismatches.length === 0 ? "" : ` by log index ${index}`}`;
  const isEnforced = findings.some((finding) => finding.isEnforced);
  // A voter that agreed may have stopped for good, as a reverted disk does. No node can be replaced then.
  const agreeing = findings.filter(
    (finding) =>
      finding.hasMajority &&
      !finding.isQuarantined &&
      finding.mismatches.every(({ isOutvoted }) => isOutvoted),
  );
  const minority = nodeList(outvotedNodes(agreeing));
  if (agreeing.length > 0) {
    const effect = isEnforced ? "the majority continues alone" : NOT_ENFORCED;
    return `replicas have diverged ${place}: ${effect}. Stop ${minority} now, keep the data as evidence, and replace ${minority}`;
  }
  const involved = nodeList(sorted([...findings, ...mismatches].map(({ node }) => node)));
  const effect = isEnforced ? "they serve nothing until a majority agrees" : NOT_ENFORCED;
  return `replicas have diverged ${place} on ${involved}: ${effect}. Start the voters that are down. If no majority agrees then, stop all nodes, and run paxlock restore with their data directories in a new cluster`;
}

function outvotedNodes(findings: readonly Finding[]): NodeId[] {
  const mismatches = findings.flatMap((finding) => finding.mismatches);
  return sorted(mismatches.filter(({ isOutvoted }) => isOutvoted).map(({ node }) => node));
}

function sorted(nodes: readonly NodeId[]): NodeId[] {
  return [...new Set(nodes)].sort((a, b) => a - b);
}

function nodeList(nodes: readonly NodeId[]): string {
  return `${nodes.length === 1 ? "node" : "nodes"} ${nodes.join(", ")}`;
}
