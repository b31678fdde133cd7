/** The results of the overload benchmark, for the report and the manual. */
import { milliseconds, type Table } from "../manual/table.ts";
import { errorsText } from "../peak/results.ts";
import type { Counts } from "../peak/load.ts";
import { thousands } from "../report.ts";

export const OVERLOAD_PARTS = ["pipelines", "fleet"] as const;
export type OverloadPart = (typeof OVERLOAD_PARTS)[number];

/** The reports of a holder. `shed` is a failed call to acquire, and `refused` one to renew or release. */
export const HOLDER_EVENTS = ["granted", "shed", "lost", "refused"] as const;
export type HolderEvent = (typeof HOLDER_EVENTS)[number];

export interface HolderRow {
  readonly name: string;
  readonly counts: Readonly<Record<HolderEvent, number>>;
}

export interface Period {
  readonly name: string;
  /** Grants per second. */
  readonly served: number;
  /** Null without a grant. */
  readonly p99Ms: number | null;
  readonly errors: Counts["errors"];
  /** The requests of the flood without a reply, at the end of the period. */
  readonly unanswered: number;
  readonly otherP99Ms: number | null;
  readonly otherErrors: Counts["errors"];
  readonly nodeBytes: number;
  readonly agentBytes: number;
}

export interface OverloadReport {
  /** Acquisitions per second. */
  readonly offered: number;
  /** True if the flood's agent used the leader at the end. */
  readonly isAtLeader: boolean;
  readonly switches: number;
  readonly capacity: Period;
  readonly periods: readonly Period[];
  readonly holders: readonly HolderRow[];
}

export interface FleetPeriod extends Pick<Period, "name" | "served" | "errors" | "otherErrors"> {
  /** Acquisitions per second, or 0 if the load waits for its replies. */
  readonly offered: number;
  /** The times of all replies, including errors and releases. Null without a reply. */
  readonly p99Ms: number | null;
  readonly otherMaxMs: number | null;
  /** For each agent. */
  readonly switches: readonly number[];
  readonly holderFailures: number;
  readonly hasNewLeader: boolean;
}

export interface FleetReport {
  readonly connections: number;
  readonly share: number;
  /** The nodes that the agents of the flood have chosen. */
  readonly nodes: number;
  /** The agents that used the killed node. */
  readonly orphans: number;
  /** The first one measures the capacity. */
  readonly periods: readonly FleetPeriod[];
  readonly holders: readonly HolderRow[];
}

export function fleetCells(period: FleetPeriod, capacity?: FleetPeriod): string[] {
  const { name, offered, served, p99Ms, errors, otherMaxMs, otherErrors, switches } = period;
  const share = capacity && ` (${Math.round((100 * served) / capacity.served)}%)`;
  return [
    name,
    offered === 0 ? "" : thousands(offered),
    thousands(served) + (share ?? ""),
    milliseconds(p99Ms),
    errorsText(errors),
    `${milliseconds(otherMaxMs)}; ${errorsText(otherErrors)}`,
    switches.join(" + "),
    period.hasNewLeader ? "new" : "same",
    thousands(period.holderFailures),
  ];
}

export function fleetTable(report: FleetReport | null): Table {
  if (report === null) return { head: [], rows: [] };
  const { connections, share, nodes, orphans, periods, holders } = report;
  const grants = holders.reduce((sum, { counts }) => sum + counts.granted, 0);
  return {
    caption: `The flood has ${thousands(connections)} connections, whose agents used ${nodes} of the nodes. Each node has ${100 * share}% of a core. The killed node served ${orphans} of the agents. The holders had ${thousands(grants)} grants. A failure is a lost lock, or a failed renewal or release.`,
    head: [
      ...["period", "offered", "locks/s", "p99 of all replies, ms", "errors"],
      ...[
        "other tenant: longest wait, ms; errors",
        "switches per agent",
        "leader",
        "holders' failures",
      ],
    ],
    rows: periods.map((period) => fleetCells(period, periods[0])),
  };
}

export function periodCells(period: Period, capacity?: Period): string[] {
  const { name, served, p99Ms, errors, unanswered, otherP99Ms, otherErrors } = period;
  const share = capacity && ` (${Math.round((100 * served) / capacity.served)}%)`;
  return [
    name,
    thousands(served) + (share ?? ""),
    milliseconds(p99Ms),
    errorsText(errors),
    thousands(unanswered),
    `${milliseconds(otherP99Ms)}; ${errorsText(otherErrors)}`,
    `${thousands(period.nodeBytes / 1e6)} + ${thousands(period.agentBytes / 1e6)}`,
  ];
}

export function overloadTable(report: OverloadReport | null): Table {
  if (report === null) return { head: [], rows: [] };
  const { offered, isAtLeader, switches, capacity, periods } = report;
  return {
    caption: `The flood offers ${thousands(offered)} locks per second. Its agent used ${isAtLeader ? "the leader" : "a follower"}, and switched nodes ${switches} times. Memory is that of the three nodes and of this agent.`,
    head: [
      ...["period", "locks/s", "p99, ms", "errors", "unanswered"],
      ...["other tenant: p99, ms; errors", "memory, MB"],
    ],
    rows: [capacity, ...periods].map((period) => periodCells(period, capacity)),
  };
}

export function holdersTable(report: Pick<OverloadReport, "holders"> | null): Table {
  return {
    head: ["holders", "grants", "failed acquisitions", "lost locks", "failed renewals or releases"],
    rows: (report?.holders ?? []).map(({ name, counts }) => [
      name,
      ...HOLDER_EVENTS.map((event) => thousands(counts[event])),
    ]),
  };
}
