/** The output of `paxlock member`: the member list, and the progress of a change. */
import type { NodeId } from "../base/ids.ts";
import type { ClusterView, ViewNode } from "../commands/cluster-view.ts";
import { table } from "./columns.ts";

export interface Membership {
  readonly view: ClusterView;
  /** The nodes whose replicas are being moved away before their removal. */
  readonly draining: readonly NodeId[];
}

/** Scripts depend on these fields. */
interface MemberRow {
  readonly id: NodeId;
  readonly address: string;
  readonly state: "up" | "down" | "rejected";
  readonly reason: string;
  /** With placement, a node that is not meant to vote in group 0 is a `learner` for good. */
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

/** With placement, the replica count decides the number of voters, and it is always odd. */
export function warningsOf({ nodes, groups }: ClusterView): string[] {
  const voters = nodes.length;
  if (voters % 2 === 1 || groups[0]?.hosts !== undefined) return [];
  return [
    `the cluster has ${voters} voters, which tolerate no more failures than ${voters - 1}; add or remove a node to get an odd number`,
  ];
}

/** Describes the unfinished membership changes of a node. */
export function changesOf({ changes }: ClusterView, node: NodeId): string[] {
  return changes.filter((text) => text.startsWith(`node ${node} `));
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
