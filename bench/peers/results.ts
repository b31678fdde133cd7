/** The results of a comparison: medians over the rounds, targets and failed measurements. */
import { reached, type Target, type Unit } from "../report.ts";
import { ratioOf, summarize, type Summary } from "../statistics.ts";
import type { Growth } from "./growth.ts";
import type { Million } from "./million.ts";
import type { StepResult } from "./order.ts";
import type { System } from "./systems.ts";

/** One workload on one system, over all rounds. */
export interface PeerRow {
  readonly system: string;
  readonly title: string;
  readonly durable: boolean;
  readonly replicated: boolean;
  /** Lock/unlock pairs per second. */
  readonly pairsPerSecond: Summary;
  /** The latency of acquiring a lock. */
  readonly p50Ms: Summary;
  readonly p99Ms: Summary;
  readonly p999Ms: Summary;
  /** CPU seconds for a thousand pairs: of all server processes, and of the client process. */
  readonly serverSeconds: Summary;
  readonly clientSeconds: Summary;
  /** The bytes per pair that the whole data device wrote, or null if unknown. */
  readonly deviceBytesPerPair: Summary | null;
  /** The memory of all servers at the end of a round. */
  readonly serverMegabytes: Summary;
  /** The lowest and the highest number of grants that any worker received, over all rounds. */
  readonly fewestTurns: number;
  readonly mostTurns: number;
  /** Locks held at the end of a round. */
  readonly held: Summary;
  /** The fraction of scheduled requests that could not be sent, from 0 to 1. */
  readonly missedShare: Summary;
}

export interface Workload {
  readonly id: string;
  readonly title: string;
  readonly kind: "pairs" | "contended" | "held";
  readonly rows: readonly PeerRow[];
}

/** A failed measurement, with the error of the client or the server. */
export interface Failure {
  readonly system: string;
  readonly workload: string;
  readonly message: string;
}

/** How long locks were unavailable after a leader was killed or frozen. */
export interface FailoverRow {
  readonly system: string;
  readonly title: string;
  /** For each trial the longest time any worker had no grant. */
  readonly worstMs: Summary;
  /** Computed over all workers of all trials. */
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly failedAttempts: number;
}

/** A requirement of Paxlock, and what was measured for it. */
export interface TargetRow {
  readonly name: string;
  readonly unit: Unit;
  /** Null if one side of the comparison was not measured. */
  readonly value: Summary | null;
  readonly target: Target;
  /** Null in a short run and where nothing was measured. */
  readonly reached: boolean | null;
}

export interface PeersReport {
  /** The services that took part, with their versions and settings. */
  readonly services: readonly string[];
  /** The services that are not installed, with the packages that provide them. */
  readonly missing: readonly string[];
  /** The share of one CPU that all services together use while idle. */
  readonly idleShare: number;
  /** The statistics file of the data device, or null if it is unknown. */
  readonly device: string | null;
  readonly workloads: readonly Workload[];
  /** Paxlock without a warm-up. */
  readonly fresh: readonly Workload[];
  readonly failover: readonly FailoverRow[];
  readonly frozenFailover: readonly FailoverRow[];
  readonly growth: readonly Growth[];
  readonly million: Million | null;
  readonly targets: readonly TargetRow[];
  readonly failures: readonly Failure[];
  readonly seconds: number;
}

const MEGABYTE = 1024 * 1024;

/** Summarises one or more rounds as a row. */
export function peerRow(
  { id, title, durable, replicated }: System,
  results: readonly StepResult[],
): PeerRow {
  const each = (value: (result: StepResult) => number): Summary => summarize(results.map(value));
  return {
    system: id,
    title,
    durable,
    replicated,
    pairsPerSecond: each(({ pairs, seconds }) => pairs / seconds),
    p50Ms: each(({ acquire }) => acquire.p50Ms),
    p99Ms: each(({ acquire }) => acquire.p99Ms),
    p999Ms: each(({ acquire }) => acquire.p999Ms),
    serverSeconds: each(({ serverSeconds, pairs }) => (serverSeconds * 1000) / pairs),
    clientSeconds: each(({ clientSeconds, pairs }) => (clientSeconds * 1000) / pairs),
    deviceBytesPerPair: deviceBytesPerPair(results),
    serverMegabytes: each(({ serverResidentBytes }) => serverResidentBytes / MEGABYTE),
    fewestTurns: Math.min(...results.map(({ fewestTurns }) => fewestTurns)),
    mostTurns: Math.max(...results.map(({ mostTurns }) => mostTurns)),
    held: each(({ heldAtEnd }) => heldAtEnd),
    missedShare: each(({ missed, acquire }) => missed / Math.max(1, missed + acquire.count)),
  };
}

/** Returns null unless every round has a value, because the median of only some rounds would be misleading. */
function deviceBytesPerPair(results: readonly StepResult[]): Summary | null {
  const values = results.flatMap(({ deviceBytes, pairs }) =>
    deviceBytes === null ? [] : [deviceBytes / pairs],
  );
  return values.length < results.length ? null : summarize(values);
}

/** Looks up results by workload and system. */
export class Findings {
  readonly #workloads: readonly Workload[];

  constructor(workloads: readonly Workload[]) {
    this.#workloads = workloads;
  }

  row(workload: string, system: string): PeerRow | null {
    const found = this.#workloads.find(({ id }) => id === workload);
    return found?.rows.find((row) => row.system === system) ?? null;
  }

  /** Returns one result of one system, or null if it was not measured. */
  figure(workload: string, system: string, value: (row: PeerRow) => Summary): Summary | null {
    const row = this.row(workload, system);
    return row === null ? null : value(row);
  }

  /** Divides one system's result by another's, round by round. */
  ratio(
    workload: string,
    [ours, theirs]: readonly [string, string],
    value: (row: PeerRow) => Summary,
  ): Summary | null {
    return ratioOf(this.figure(workload, ours, value), this.figure(workload, theirs, value));
  }
}

/** The median decides whether the target is reached. */
export function targetRow(
  name: string,
  {
    unit,
    value,
    target,
    judged,
  }: {
    unit: Unit;
    value: Summary | null;
    target: Target;
    judged: boolean;
  },
): TargetRow {
  return {
    name,
    unit,
    value,
    target,
    reached: value === null ? null : reached(value.median, target, judged),
  };
}
