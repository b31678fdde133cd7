/** The results of the peak benchmark, for the report and the manual. */
import { withP99, type Table } from "../manual/table.ts";
import { thousands } from "../report.ts";
import type { Counts, Demand } from "./load.ts";

export interface PeakRow extends Demand, Pick<Counts, "errors"> {
  readonly system: string;
  readonly seconds: number;
  /** Grants per second. */
  readonly served: number;
  /** Null without a grant. */
  readonly latency: { readonly medianMs: number; readonly p99Ms: number } | null;
  readonly nodeCores: number;
  readonly agentCores: number;
  /** The part of the machine's CPU time that no process used. */
  readonly idleShare: number;
  /** The CPU time per pair of the node whose main thread used the most. Null without a grant. */
  readonly busiestMicros: number | null;
  /** The resident memory of all nodes and agents. */
  readonly startBytes: number;
  readonly endBytes: number;
}

export function errorsText(errors: Counts["errors"]): string {
  const failed = Object.entries(errors).map(([code, count]) => `${thousands(count)} ${code}`);
  return failed.join(", ") || "0";
}

export function peakCells(row: PeakRow): string[] {
  const { system, lock, rate, served, latency, errors, nodeCores, agentCores } = row;
  return [
    `${system}, ${lock} lock`,
    thousands(rate),
    thousands(served),
    latency === null ? "" : withP99(latency.medianMs, latency.p99Ms),
    errorsText(errors),
    nodeCores.toFixed(2) + (agentCores > 0 ? ` + ${agentCores.toFixed(2)}` : ""),
    `${Math.round(100 * row.idleShare)}%`,
    row.busiestMicros === null ? "" : thousands(row.busiestMicros),
    `${thousands(row.startBytes / 1e6)} to ${thousands(row.endBytes / 1e6)}`,
  ];
}

export function peakTable(rows: readonly PeakRow[]): Table {
  return {
    caption: `Each row covers ${Math.round(rows[0]?.seconds ?? 0)} seconds, and counts locks per second. Times are those of granted locks. The agents' cores follow the plus sign. If the machine is hardly idle, the times include waits for a CPU. The busiest main thread's CPU time per pair limits a cluster on separate machines. Memory is that of all nodes and agents, at the start and the end.`,
    head: [
      "case",
      "offered",
      "served",
      "median (p99), ms",
      "errors",
      "cores",
      "idle",
      "busiest thread, µs",
      "memory, MB",
    ],
    rows: rows.map(peakCells),
  };
}
