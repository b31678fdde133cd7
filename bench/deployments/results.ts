/** Turns the samples of the deployments benchmark into tables. */
import { table, thousands } from "../report.ts";
import { median, quantile, ratios, summarize, type Summary } from "../statistics.ts";
import type { Output, Sample } from "./load.ts";
import { DELAYS, type Load, type Topology } from "./plan.ts";

const P99_SAMPLES_MIN = 500;
/** The backlog of a system that keeps up varies by less than the larger of these. */
const BACKLOG_NOISE = { share: 0.05, pairs: 10 };

/** The time to acquire, over all rounds. */
export interface Latency {
  readonly medianMs: number;
  /** Null if there are too few samples. */
  readonly p99Ms: number | null;
}

/** In the order of `Result.hosts`. */
export const HOST_NAMES = ["leader's host", "second host", "third host"];

interface Result {
  readonly offeredPerSecond: number;
  readonly pairsPerSecond: Summary;
  readonly medianMs: Summary;
  /** Over all rounds. Null if there are too few samples. */
  readonly p99Ms: number | null;
  /** Empty unless locks arrive independently at all hosts. */
  readonly hosts: readonly Latency[];
  /** Null without a delay. */
  readonly roundTrip: { readonly medianMs: number; readonly p99Ms: number } | null;
  /** CPU time per completed pair. Null under overload, where much of it goes to unfinished pairs. */
  readonly serverMicros: number | null;
  readonly agentMicros: number | null;
  readonly clientMicros: number | null;
  readonly residentBytes: number;
  readonly remarks: readonly string[];
}

interface Row extends Result {
  readonly topology: Topology;
  readonly load: Load;
  readonly system: string;
}

export interface DeploymentsReport {
  readonly titles: readonly string[];
  readonly rows: Row[];
  /** Why a proxy delayed the links. Null if packets were delayed, or nothing was. */
  proxyReason: string | null;
  /** The warm-ups that ended while the throughput was rising. */
  readonly stillRising: string[];
  readonly failures: string[];
}

/** Combines the rounds of one case. A failed or unfinished pair counts as infinitely slow. */
export function summarizeSamples(samples: readonly Sample[]): Result {
  const total = (read: (sample: Sample) => number): number =>
    samples.reduce((sum, sample) => sum + read(sample), 0);
  const roundTripsMs = samples.flatMap((one) => one.roundTripsMs);
  const isAtEachHost = samples.every(({ parts }) => parts.length === HOST_NAMES.length);
  const [arrived, completed] = [total((one) => one.arrived), total((one) => one.completed)];
  const failed = arrived - total((one) => one.acquireMs.length);
  const overloaded = samples.filter(isOverloaded).length;
  const microsPerPair = (seconds: number): number | null =>
    overloaded > 0 ? null : (1e6 * seconds) / completed;
  return {
    offeredPerSecond: median(samples.map((one) => one.arrived / one.seconds)),
    pairsPerSecond: summarize(samples.map((one) => one.completed / one.seconds)),
    medianMs: summarize(samples.map((one) => median(timesOf(one)))),
    p99Ms: latencyOf(samples).p99Ms,
    hosts: isAtEachHost
      ? HOST_NAMES.map((_, host) => latencyOf(samples.flatMap(({ parts }) => parts[host] ?? [])))
      : [],
    roundTrip:
      roundTripsMs.length === 0
        ? null
        : { medianMs: median(roundTripsMs), p99Ms: quantile(roundTripsMs, 0.99) },
    serverMicros: microsPerPair(total((one) => one.serverCpuSeconds)),
    agentMicros: microsPerPair(total((one) => one.agentCpuSeconds)),
    clientMicros: microsPerPair(total((one) => one.clientCpuSeconds)),
    residentBytes: median(samples.map((one) => one.residentBytes)),
    remarks: [
      overloaded > 0 ? `overloaded in ${overloaded} of ${samples.length} rounds` : "",
      failed > 0 ? `${failed} of ${arrived} failed or unfinished` : "",
      samples.some((one) => one.hasLeaderChanged) ? "the leader changed" : "",
      samples.some((one) => one.hasRemoteAgent) ? "an agent used another host's node" : "",
      ...new Set(samples.map((one) => one.error)),
    ].filter((remark) => remark !== ""),
  };
}

function timesOf({ arrived, acquireMs }: Output): number[] {
  return Array.from({ length: arrived }, (_, index) => acquireMs[index] ?? Infinity);
}

function latencyOf(outputs: readonly Output[]): Latency {
  const times = outputs.flatMap(timesOf);
  const p99Ms = times.length < P99_SAMPLES_MIN ? null : quantile(times, 0.99);
  return { medianMs: median(times), p99Ms };
}

function isOverloaded({ arrived, completed }: Sample): boolean {
  return arrived - completed > Math.max(BACKLOG_NOISE.pairs, BACKLOG_NOISE.share * arrived);
}

export function loadName(load: Load): string {
  if ("workers" in load) return `${load.lock} lock, ${load.workers} workers`;
  const rate = "rate" in load ? thousands(load.rate) : `${thousands(load.readRate)} reads`;
  return `${rate}/s at ${load.at === "all" ? "all hosts" : `the ${load.at}`}`;
}

type Column = readonly [title: string, cell: (row: Row) => string];

const decimal = (value: number): string =>
  value === Infinity ? "∞" : value.toFixed(value < 10 ? 2 : 1);
const whole = (value: number): string => (value === Infinity ? "∞" : thousands(value));
const range = (summary: Summary, show = decimal): string =>
  `${show(summary.median)} (${show(summary.min)}–${show(summary.max)})`;
const withP99 = ({ medianMs, p99Ms }: Latency): string =>
  p99Ms === null ? decimal(medianMs) : `${decimal(medianMs)}, p99 ${decimal(p99Ms)}`;

/** Returns a sentence for each open loop with delays that both systems with TLS ran. */
function verdicts(rows: readonly Row[]): string[] {
  return rows.flatMap(({ topology, load, system, hosts }) => {
    if (system !== "paxlock-deployed" || hosts.length === 0 || topology === "machine") return [];
    const etcd = rows.find(
      (row) => row.system === "etcd-tls" && row.topology === topology && row.load === load,
    );
    if (etcd === undefined) return [];
    const name = `${topology}, ${loadName(load)}`;
    if (etcd.remarks.length > 0) return [`${name}: no verdict, because etcd-tls was disturbed.`];
    const worse: string[] = [];
    for (const [host, ours] of hosts.entries()) {
      for (const [label, field] of [
        ["median", "medianMs"],
        ["p99", "p99Ms"],
      ] as const) {
        const [own, other] = [ours[field], etcd.hosts[host]?.[field] ?? null];
        if (own === null || other === null) return [`${name}: too few samples to compare the p99.`];
        if (own > other)
          worse.push(
            `${label} at the ${HOST_NAMES[host]} (${decimal(own)} and ${decimal(other)} ms)`,
          );
      }
    }
    return worse.length === 0
      ? [`${name}: paxlock-deployed is no worse than etcd-tls at any host.`]
      : [`${name}: paxlock-deployed is WORSE than etcd-tls: ${worse.join(", ")}.`];
  });
}

/** `diskSyncMs` is the time of an fsync without an added delay. */
export function deploymentsText(
  { titles, rows, proxyReason, stillRising, failures }: DeploymentsReport,
  diskSyncMs: number,
): string {
  const ratio = (field: "pairsPerSecond" | "medianMs"): Column => [
    "Paxlock ÷ this",
    (row) => {
      // etcd with TLS is compared with the deployment that has TLS.
      const reference = row.system === "etcd-tls" ? "paxlock-deployed" : "paxlock";
      const ours = rows.find(
        ({ system, topology, load }) =>
          system === reference && topology === row.topology && load === row.load,
      );
      return ours === undefined || ours === row
        ? ""
        : range(ratios(ours[field].values, row[field].values));
    },
  ];
  const latency: Column = ["median, ms", (row) => range(row.medianMs)];
  const closed: Column[] = [
    ["pairs/s", (row) => range(row.pairsPerSecond, whole)],
    ratio("pairsPerSecond"),
    latency,
  ];
  const open = ({ roundTripMs, fsyncMs }: (typeof DELAYS)[Topology]): Column[] => [
    [
      "completed/s",
      (row) => `${whole(row.pairsPerSecond.median)} of ${whole(row.offeredPerSecond)}`,
    ],
    ["probed round trip, ms", ({ roundTrip }) => (roundTrip ? withP99(roundTrip) : "")],
    [
      "limit, ms",
      ({ load }) => decimal(roundTripMs + ("readRate" in load ? 0 : fsyncMs + diskSyncMs)),
    ],
    latency,
    ratio("medianMs"),
    ["at each host, ms", (row) => row.hosts.map(withP99).join("; ")],
  ];
  return [
    `Servers: ${titles.join(", ")}.`,
    ...section(
      "Closed loop: machine",
      closed,
      rows.filter(({ load }) => "workers" in load),
    ),
    ...Object.entries(DELAYS).flatMap(([name, delays]) =>
      section(
        `Open loop: ${name}`,
        open(delays),
        rows.filter(({ load, topology }) => !("workers" in load) && topology === name),
      ),
    ),
    ...(proxyReason === null
      ? []
      : [
          `WARNING: a proxy delayed the peer links, and each agent was pinned to its node. That hides the effects of TCP. Packets could not be delayed: ${proxyReason}.`,
        ]),
    ...verdicts(rows),
    ...stillRising.map((name) => `Throughput was still rising after the warm-up: ${name}.`),
    ...failures.map((failure) => `FAILED: ${failure}`),
  ].join("\n\n");
}

/** Reads share the servers with locks, so their CPU time is unknown. */
function cpu(field: "serverMicros" | "agentMicros" | "clientMicros"): Column[1] {
  return (row) => (!row[field] || "readRate" in row.load ? "" : whole(row[field]));
}

function section(heading: string, own: readonly Column[], rows: readonly Row[]): string[] {
  if (rows.length === 0) return [];
  const columns: Column[] = [
    ["load", (row) => loadName(row.load)],
    ["system", (row) => row.system],
    ...own,
    ["p99, ms", (row) => (row.p99Ms === null ? "" : decimal(row.p99Ms))],
    ["server CPU, µs/pair", cpu("serverMicros")],
    ["agent CPU, µs/pair", cpu("agentMicros")],
    ["client CPU, µs/pair", cpu("clientMicros")],
    ["memory, MB", (row) => whole(row.residentBytes / 1e6)],
    ["remarks", (row) => row.remarks.join("; ")],
  ];
  const head = columns.map(([title]) => title);
  const cells = rows.map((row) => columns.map(([, cell]) => cell(row)));
  return [`### ${heading}`, table(head, cells)];
}
