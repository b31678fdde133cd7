/**
 * Nodes report to one another why their disk takes no writes and how much state they have room for, so that a
 * leader asks no node for what it cannot do. They also report how much tenants ask of them, so that all nodes
 * together keep to the tenants' limits.
 *
 * A report travels as an admin command without an answer to wait for, in names and values: nodes pass
 * over names that they do not know, and one of an older release refuses the command and goes on.
 */
import type { Millis, NodeId } from "../base/ids.ts";
import type { Member } from "../paxos/members.ts";
import { Membership } from "../paxos/membership.ts";
import type { AdminMessage } from "../wire/peer-messages.ts";

/** The name of the command. */
const REPORT = "PAXOS.REPORT";

/** No task of `Admin` has this number, so answers find nobody. */
const NO_TASK = 0;

export interface NodeReport {
  /** Why the disk takes no writes; empty while it does. */
  readonly diskFailure: string;
  /** Bytes that all keys and values may take there. */
  readonly stateBytesMax: number;
  /** The tenants' demand on the node, as text in the format of the node that reports it. */
  readonly tenantDemand: string;
}

export class PeerReports {
  readonly #reports = new Map<NodeId, NodeReport & { readonly atMs: Millis }>();

  /** Takes in what another node says of itself; false where the message is no report. */
  received(from: NodeId, { args }: AdminMessage, nowMs: Millis): boolean {
    if (args[0] !== REPORT) return false;
    const fields = new Map<string, string>();
    for (let index = 1; index + 1 < args.length; index += 2) {
      fields.set(args[index] ?? "", args[index + 1] ?? "");
    }
    const stateBytesMax = Number(fields.get("state-bytes-max") ?? NaN);
    this.#reports.set(from, {
      diskFailure: fields.get("disk-failure") ?? "",
      stateBytesMax: stateBytesMax > 0 ? stateBytesMax : Infinity,
      tenantDemand: fields.get("tenant-demand") ?? "",
      atMs: nowMs,
    });
    return true;
  }

  /** A node's disk failure and tenant demand are forgotten with its link; its memory limit holds when it is back. */
  disconnected(node: NodeId): void {
    const report = this.#reports.get(node);
    if (report !== undefined) {
      this.#reports.set(node, { ...report, diskFailure: "", tenantDemand: "" });
    }
  }

  /** True when each of the other nodes has reported since this one started. */
  hasHeardOf(nodes: readonly Member[], self: NodeId): boolean {
    return nodes.every(({ id }) => id === self || this.#reports.has(id));
  }

  /** Bytes that all keys and values may take on each of the nodes that have reported it. */
  stateBytesMax(nodes: readonly Member[]): number {
    const bounds = nodes.map(({ id }) => this.#reports.get(id)?.stateBytesMax ?? Infinity);
    return Math.min(Infinity, ...bounds);
  }

  /** The tenants' demand on a node, as it last reported; empty where nothing is known. */
  tenantDemandAt(node: NodeId, nowMs: Millis): { readonly text: string; readonly ageMs: Millis } {
    const report = this.#reports.get(node);
    return { text: report?.tenantDemand ?? "", ageMs: nowMs - (report?.atMs ?? nowMs) };
  }

  /** Why the disk of a node takes no writes, as it last said; empty where nothing is known. */
  diskFailureOf(node: NodeId): string {
    return this.#reports.get(node)?.diskFailure ?? "";
  }
}

/** Voters without whose disks there is no majority, and why the first of them takes no writes. */
export interface DisksMissed {
  readonly nodes: readonly NodeId[];
  readonly reason: string;
}

/** Disk failures that a node knows of: why its own disk takes no writes, and what the others report. */
export interface KnownDisks {
  readonly self: NodeId;
  readonly diskFailure: string;
  readonly reports: PeerReports;
}

/** Voters whose disks keep `members` from storing anything, as far as this node knows; null while a majority can. */
export function disksMissed(
  { self, diskFailure, reports }: KnownDisks,
  members: readonly Member[],
): DisksMissed | null {
  const { voters, quorum } = new Membership(members);
  const failing = voters
    .map((node) => ({ node, why: node === self ? diskFailure : reports.diskFailureOf(node) }))
    .filter(({ why }) => why !== "");
  const first = failing[0];
  if (first === undefined || voters.length - failing.length >= quorum) return null;
  return { nodes: failing.map(({ node }) => node), reason: first.why };
}

/** The message that tells others of this node. */
export function reportMessage(report: NodeReport): AdminMessage {
  const { diskFailure, stateBytesMax, tenantDemand } = report;
  const args = [REPORT, "disk-failure", diskFailure, "state-bytes-max", String(stateBytesMax)];
  if (tenantDemand !== "") args.push("tenant-demand", tenantDemand);
  return { kind: "admin", id: NO_TASK, args };
}
