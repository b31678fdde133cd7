/** The output of `paxlock member`: the member list, and the progress of a change. */
import type { NodeStatus } from "../../admin/status.ts";
import type { NodeId } from "../../base/ids.ts";
import type { ClusterView, ViewNode } from "../../commands/paxos/cluster-view.ts";
import { isBehind } from "../../commands/paxos/tolerance.ts";
import { ranges, table } from "../output/columns.ts";
import type { PlanRow } from "../output/plan.ts";

export interface Membership {
  readonly view: ClusterView;
  /** The reports that `view` combines. */
  readonly statuses: readonly NodeStatus[];
  /** The nodes whose replicas are being moved away before their removal. */
  readonly draining: readonly NodeId[];
}

/** Scripts depend on these fields. */
interface MemberRow {
  readonly id: NodeId;
  readonly address: string;
  readonly state: "up" | "down" | "rejected";
  readonly reason: string;
  /** With placement, a node that is not meant to vote in group 0 is a permanent `learner`. */
  readonly role: "voter" | "learner" | "joining" | "leaving";
  readonly version: string | null;
  readonly zone: string;
}

export function memberListJson(membership: Membership): string {
  const { view } = membership;
  const list = { cluster: view.cluster, members: rowsOf(membership), warnings: warningsOf(view) };
  return `${JSON.stringify(list)}\n`;
}

export function memberListText(membership: Membership): string {
  const rows = rowsOf(membership);
  const hasZones = rows.some(({ zone }) => zone !== "");
  const head = ["id", "peer address", "state", "role", ...(hasZones ? ["zone"] : [])];
  const cells = rows.map(({ id, address, state, role, zone }) => [
    ...[String(id), address || "-", state, role],
    ...(hasZones ? [zone || "-"] : []),
  ]);
  const findings = [
    ...rows
      .filter(({ reason }) => reason !== "")
      .map(({ id, state, reason }) => `! node ${id} is ${state}: ${reason}`),
    ...warningsOf(membership.view).map((text) => `! warning: ${text}`),
  ];
  return [...table(head, cells), ...findings, ""].join("\n");
}

function rowsOf(membership: Membership): MemberRow[] {
  return membership.view.nodes.map((node) => ({
    id: node.node,
    address: node.address,
    state: node.rejected === true ? "rejected" : node.state,
    reason: node.reason ?? "",
    role: roleOf(node, membership),
    version: node.version,
    zone: node.zone ?? "",
  }));
}

function roleOf({ node, voter }: ViewNode, { view, draining }: Membership): MemberRow["role"] {
  if (draining.includes(node)) return "leaving";
  const hosts = view.groups[0]?.hosts;
  if (hosts === undefined) return changesOf(view, node).length > 0 ? "joining" : "voter";
  if (voter) return "voter";
  return hosts.includes(node) ? "joining" : "learner";
}

/** Warns about an even number of voters. With placement, that number is the replica count, which is always odd. */
export function warningsOf({ nodes, groups }: ClusterView): string[] {
  const voters = nodes.length;
  if (voters % 2 === 1 || groups[0]?.hosts !== undefined) return [];
  return [
    `the cluster has ${voters} voters, which tolerate no more failures than ${voters - 1}; add or remove a node to get an odd number`,
  ];
}

/** Describes the removal of members. `added` is the node that replaces them. */
export function removalPlan(
  { view, draining }: Membership,
  leaving: readonly ViewNode[],
  added?: NodeId,
): PlanRow[] {
  const gone = [...leaving.map(({ node }) => node), ...draining];
  const staying = [...new Set([...view.nodes.map(({ node }) => node), added ?? []].flat())]
    .filter((node) => !gone.includes(node))
    .sort((a, b) => a - b);
  const movesOf = (node: NodeId): string => {
    const groups = view.groups.filter(({ hosts }) => hosts?.includes(node));
    const names = ranges(groups.map(({ group }) => group));
    if (groups.length === 0) return "";
    return `; its place in ${groups.length === 1 ? "group" : "groups"} ${names} goes to another node`;
  };
  const when = added === undefined ? "" : `, once node ${added} has caught up`;
  return [
    ["Cluster", view.cluster],
    ...leaving.map(({ node, address, state }): PlanRow => [
      "Remove",
      `node ${node} at ${address || "no peer address"} (${state})${when}${movesOf(node)}`,
    ]),
    ["Remaining", staying.length === 0 ? "no nodes" : nodesText(staying)],
    [
      "Lost",
      "the connections to a removed node, with their session-bound locks and waiting requests, and its Redlock port. Other locks and keys are kept",
    ],
  ];
}

export function nodesText(nodes: readonly NodeId[]): string {
  return `${nodes.length === 1 ? "node" : "nodes"} ${nodes.join(", ")}`;
}

/** Describes the unfinished membership changes of a node. */
export function changesOf({ changes }: ClusterView, node: NodeId): string[] {
  return changes.filter((text) => text.startsWith(`node ${node} `));
}

/**
 * Lists the working members that have not learned that a node votes. Until they have, they need a majority of the
 * earlier voters, so the new one cannot make up for a failure.
 */
export function unawareOfVoter({ view, statuses }: Membership, id: NodeId): NodeId[] {
  const isVoter = (member: { node: NodeId; voter: boolean }): boolean =>
    member.node === id && member.voter;
  const joined = view.groups.filter(({ members }) => members.some(isVoter));
  const isUnaware = ({ node, groups }: NodeStatus): boolean =>
    joined.some(
      ({ group, members }) =>
        members.some((each) => each.node === node && each.voter && !isBehind(each)) &&
        !groups.some((own) => own.group === group && own.members.some(isVoter)),
    );
  return statuses
    .filter((each) => each.diskFailure === "" && isUnaware(each))
    .map(({ node }) => node);
}

/** Returns the share of the log that a node has copied, in percent, over the groups that it belongs to. */
export function copiedPercent({ groups }: ClusterView, node: NodeId): number {
  let [copied, total] = [0, 0];
  for (const { members, chosenSlot } of groups) {
    const member = members.find((each) => each.node === node);
    if (member === undefined) continue;
    copied += Math.min(member.chosenSlot ?? 0, chosenSlot);
    total += chosenSlot;
  }
  return total === 0 ? 0 : Math.floor((100 * copied) / total);
}
