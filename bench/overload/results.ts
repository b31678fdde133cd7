/** The results of the overload benchmark, for the report and the manual. */
import { milliseconds, type Table } from "../manual/table.ts";
import { errorsText } from "../peak/results.ts";
import type { Counts } from "../peak/load.ts";
import { thousands } from "../report.ts";

/** What a holder reports. `shed` is a failed call to acquire, and `refused` one to renew or release. */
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

export function holdersTable(report: OverloadReport | null): Table {
  return {
    head: ["holders", "grants", "failed acquisitions", "lost locks", "failed renewals or releases"],
    rows: (report?.holders ?? []).map(({ name, counts }) => [
      name,
      ...HOLDER_EVENTS.map((event) => thousands(counts[event])),
    ]),
  };
}
