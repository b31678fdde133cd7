/**
 * Each node reports its health and memory limit to its peers, so that a leader does not ask more of a node than it
 * can do. It also reports the request rates of tenants, whose limits apply to the whole cluster.
 *
 * A report is an admin command with name/value pairs, and its reply is ignored. A node skips names that it does not
 * know.
 */
import type { GroupId, Millis, NodeId, LogIndex, WallMillis } from "../base/ids.ts";
import type { Member } from "../paxos/members.ts";
import { Membership } from "../paxos/membership.ts";
import type { AdminMessage } from "../wire/peer-messages.ts";
import type { ClientReport } from "./client-report.ts";
import { encodeClientReport, parseClientReport } from "./client-report.ts";
import type { HealthReport } from "./health-report.ts";
import { encodeHealth, parseHealth } from "./health-report.ts";

const REPORT = "PAXOS.REPORT";

/** The request ID of status reports. No administrative command uses it, so replies to reports are ignored. */
const NO_TASK = 0;

export interface NodeReport {
  /** The reason why the disk is unhealthy, or an empty string. */
  readonly diskFailure: string;
  /** Null while the node is disconnected. */
  readonly health: HealthReport | null;
  /** Null while the node is disconnected or has nothing to report. */
  readonly clients: ClientReport | null;
  /** The node's TLS address for clients, or an empty string. */
  readonly tlsAddress: string;
  /** True if an agent has a link to the node. */
  readonly hasLinks: boolean;
  /** The node's memory limit for keys and values. */
  readonly stateBytesMax: number;
  /** The node's `--session-grace`. */
  readonly sessionGraceMs?: Millis | undefined;
  /** The request rates of tenants, encoded by `server/tenants/tenant-rates.ts`. */
  readonly tenantDemand: string;
  /** The counters of `cluster/status/activity.ts`, or an empty string. */
  readonly activity: string;
  /** The fingerprints of the replicas that the two nodes share, see `agreement.ts`. */
  readonly fingerprints: string;
  /** The groups whose replica on the node is quarantined [Q3]. */
  readonly quarantined: readonly GroupId[];
  /** The node's `--zone`, or an empty string. */
  readonly zone: string;
  /** The node's `--replicas`, or 0. */
  readonly replicas: number;
  /** The node's boot counter. It is 0 while placement is off. */
  readonly boot: number;
  /** The groups whose leader the node can reach. */
  readonly reachableGroups: readonly GroupId[];
  /** The number of splits that the node has carried out. */
  readonly splits: number;
  /** The node's `StampClock`. */
  readonly stampMs: WallMillis;
  /** The node's wall clock. Undefined if its release does not report it. */
  readonly wallMs: WallMillis | undefined;
  /** `HostedGroup.membersDurableThrough` for each replica of the node. */
  readonly durableMembers: ReadonlyMap<GroupId, LogIndex>;
}

type ReceivedReport = NodeReport & { readonly atMs: Millis };

/** Parses `group:index,group:index`. */
function parseIndexes(text = ""): ReadonlyMap<GroupId, LogIndex> {
  const pairs = text === "" ? [] : text.split(",").map((pair) => pair.split(":").map(Number));
  return new Map(pairs.map(([group = 0, index = 0]) => [group, index]));
}

export class PeerReports {
  readonly #reports = new Map<NodeId, ReceivedReport>();

  /** Stores a report. Returns false if the message is a different admin command. */
  received(from: NodeId, { args }: AdminMessage, nowMs: Millis): boolean {
    if (args[0] !== REPORT) return false;
    const fields = new Map<string, string>();
    for (let index = 1; index + 1 < args.length; index += 2) {
      fields.set(args[index] ?? "", args[index + 1] ?? "");
    }
    const stateBytesMax = Number(fields.get("state-bytes-max") ?? NaN);
    this.#reports.set(from, {
      diskFailure: fields.get("disk-failure") ?? "",
      health: parseHealth(fields.get("health")),
      clients: parseClientReport(fields.get("clients")),
      tlsAddress: fields.get("tls-address") ?? "",
      hasLinks: fields.has("has-links"),
      stateBytesMax: stateBytesMax > 0 ? stateBytesMax : Infinity,
      sessionGraceMs: fields.has("session-grace") ? Number(fields.get("session-grace")) : undefined,
      tenantDemand: fields.get("tenant-demand") ?? "",
      activity: fields.get("activity") ?? "",
      fingerprints: fields.get("fingerprints") ?? "",
      quarantined: fields.get("quarantined")?.split(",").map(Number) ?? [],
      zone: fields.get("zone") ?? "",
      replicas: Number(fields.get("replicas") ?? 0),
      boot: Number(fields.get("boot") ?? 0),
      reachableGroups: fields.get("reachable-groups")?.split(",").map(Number) ?? [],
      splits: Number(fields.get("splits") ?? 0),
      stampMs: Number(fields.get("stamp") ?? 0) || 0,
      wallMs: Number(fields.get("wall")) || undefined,
      durableMembers: parseIndexes(fields.get("durable-members")),
      atMs: nowMs,
    });
    return true;
  }

  /**
   * Forgets the node's health, activity, request rates and reachable groups. Its memory limit is kept, because the node is
   * expected to return.
   */
  disconnected(node: NodeId): void {
    const report = this.#reports.get(node);
    if (report !== undefined) {
      this.#reports.set(node, {
        ...report,
        diskFailure: "",
        health: null,
        clients: null,
        tenantDemand: "",
        activity: "",
        reachableGroups: [],
      });
    }
  }

  /** Returns the node's latest report, or undefined if it has sent none since this node started. */
  of(node: NodeId): ReceivedReport | undefined {
    return this.#reports.get(node);
  }

  /** Checks whether all the other nodes have reported since this node started. */
  hasHeardOf(nodes: readonly Member[], self: NodeId): boolean {
    return nodes.every(({ id }) => id === self || this.#reports.has(id));
  }

  /** Returns the lowest memory limit that any of the nodes has reported, or Infinity. */
  stateBytesMax(nodes: readonly Member[]): number {
    let lowest = Infinity;
    for (const { id } of nodes) {
      lowest = Math.min(lowest, this.#reports.get(id)?.stateBytesMax ?? Infinity);
    }
    return lowest;
  }

  /** Returns the request rates that a node last reported, and their age. The text is empty if there is no report. */
  tenantDemandAt(node: NodeId, nowMs: Millis): { readonly text: string; readonly ageMs: Millis } {
    const report = this.#reports.get(node);
    return { text: report?.tenantDemand ?? "", ageMs: nowMs - (report?.atMs ?? nowMs) };
  }

  /** Returns the age of a node's latest report, or Infinity. */
  ageMs(node: NodeId, nowMs: Millis): Millis {
    return nowMs - (this.#reports.get(node)?.atMs ?? -Infinity);
  }

  /** Checks whether the node's latest report arrived after `sinceMs` and says that it reaches the group's leader. */
  reachesLeader(node: NodeId, group: GroupId, sinceMs: Millis): boolean {
    const report = this.#reports.get(node);
    return report !== undefined && report.atMs > sinceMs && report.reachableGroups.includes(group);
  }

  /** Checks whether a node has checkpointed a group's membership changes up to `index`. */
  hasDurableMembers(node: NodeId, group: GroupId, index: LogIndex): boolean {
    return (this.#reports.get(node)?.durableMembers.get(group) ?? -1) >= index;
  }

  /** Returns a log index that all other nodes have reported as applied: 0 if one has not reported, Infinity if there are none. */
  appliedByAll(nodes: readonly Member[], self: NodeId, group: GroupId): LogIndex {
    const others = nodes.filter(({ id }) => id !== self);
    return Math.min(...others.map(({ id }) => this.of(id)?.durableMembers.get(group) ?? 0));
  }

  /** True if the node's replica takes no part in the group, although the node may be connected. */
  isQuarantined(node: NodeId, group: GroupId): boolean {
    return this.#reports.get(node)?.quarantined.includes(group) === true;
  }

  /** Returns the node's own judgement of its health. A node without a report counts as healthy. */
  healthOf(node: NodeId): HealthReport["state"] {
    return this.#reports.get(node)?.health?.state ?? "healthy";
  }

  /** Returns the disk failure that a node last reported, or an empty string. */
  diskFailureOf(node: NodeId): string {
    return this.#reports.get(node)?.diskFailure ?? "";
  }
}

/** The voters with failed disks, and the failure of the first one. */
export interface FailedDisks {
  readonly nodes: readonly NodeId[];
  readonly reason: string;
}

/** A node's knowledge of its own disk and those of its peers. */
export interface KnownDisks {
  readonly self: NodeId;
  readonly diskFailure: string;
  readonly reports: PeerReports;
}

/** Returns the voters with failed disks if the remaining voters are not a majority, and null otherwise. */
export function disksBlockingQuorum(
  { self, diskFailure, reports }: KnownDisks,
  members: readonly Member[],
): FailedDisks | null {
  const { voters, quorum } = new Membership(members);
  const failing = voters
    .map((node) => ({ node, reason: node === self ? diskFailure : reports.diskFailureOf(node) }))
    .filter(({ reason }) => reason !== "");
  const first = failing[0];
  if (first === undefined || voters.length - failing.length >= quorum) return null;
  return { nodes: failing.map(({ node }) => node), reason: first.reason };
}

export function reportMessage(report: NodeReport): AdminMessage {
  const { diskFailure, stateBytesMax, tenantDemand, zone, replicas, boot, reachableGroups } =
    report;
  const args = [REPORT, "disk-failure", diskFailure, "state-bytes-max", String(stateBytesMax)];
  if (report.health !== null) args.push("health", encodeHealth(report.health));
  if (report.clients !== null) args.push("clients", encodeClientReport(report.clients));
  args.push("tls-address", report.tlsAddress);
  if (report.hasLinks) args.push("has-links", "1");
  if (report.sessionGraceMs !== undefined)
    args.push("session-grace", String(report.sessionGraceMs));
  if (tenantDemand !== "") args.push("tenant-demand", tenantDemand);
  if (report.activity !== "") args.push("activity", report.activity);
  if (report.fingerprints !== "") args.push("fingerprints", report.fingerprints);
  if (report.quarantined.length > 0) args.push("quarantined", report.quarantined.join());
  if (zone !== "") args.push("zone", zone);
  if (replicas !== 0) args.push("replicas", String(replicas));
  if (boot !== 0) args.push("boot", String(boot));
  if (reachableGroups.length > 0) args.push("reachable-groups", reachableGroups.join());
  if (report.splits > 0) args.push("splits", String(report.splits));
  args.push("stamp", String(report.stampMs));
  args.push("wall", String(report.wallMs));
  args.push("durable-members", [...report.durableMembers].map((pair) => pair.join(":")).join());
  return { kind: "admin", id: NO_TASK, args };
}
