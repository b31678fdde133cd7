/** Finds the problems that the Overview reports. The thresholds are those of `docker/helm/files/alerts.yaml`. */
import { warningText } from "../../../admin/contended-lock.ts";
import type { LockStats } from "../../../admin/lock-stats.ts";
import type { HistoryAnswer } from "../../../base/history-query.ts";
import type { HistoryStatus } from "../../../base/history-sink.ts";
import type { ClusterView } from "../../../commands/paxos/cluster-view.ts";
import { AGENT_FAULTS, agentWarning, agentWarnings } from "../../../commands/paxos/fleet.ts";
import { restoreWarnings } from "../../../commands/paxos/restore-status.ts";
import { toleranceOf } from "../../../commands/paxos/tolerance.ts";
import { bytes, clock, count, day, duration, lockText, plural, sentence } from "./format.ts";
import { outageText } from "./outage.ts";
import type { Activity, LockName, Tenant } from "./responses.ts";

const SEVERITIES = ["critical", "warning", "notice"] as const;

export interface Problem {
  readonly severity: (typeof SEVERITIES)[number];
  readonly text: string;
  readonly advice?: string;
  /** Identifies a problem whose wording can change while it lasts. */
  readonly id?: string;
  /** Set if the latest refresh did not find the problem. */
  readonly endedMs?: number;
  /** The view that has the details. */
  readonly view?: "cluster" | "agents" | "tenants";
  /** The lock whose page has the details. */
  readonly lock?: LockName;
}

export const RESOURCES = [
  { name: "locks", title: "Keys and locks", format: count },
  { name: "waiters", title: "Waiting requests", format: count },
  { name: "rate", title: "Requests per second", format: count },
  { name: "bytes", title: "Memory", format: bytes },
] as const;

const NEAR_LIMIT = 0.8;
/** Requests are rejected before the usage equals the limit: a write needs room, and a rate is an estimate. */
const AT_LIMIT = 0.95;
const HISTORY_LAG_MS = 120_000;
const BUFFER_ADVICE =
  "Locks are not affected. Events are buffered, and the oldest are lost when the buffer is full.";

export function severityOf(used: number, limit: number): "critical" | "warning" | null {
  if (limit === 0 || used <= NEAR_LIMIT * limit) return null;
  return used >= AT_LIMIT * limit ? "critical" : "warning";
}

/** The most severe problems come first, and the resolved ones last. */
export function ranked<T extends Problem>(problems: readonly T[]): T[] {
  const rank = ({ severity, endedMs }: T): number =>
    endedMs === undefined ? SEVERITIES.indexOf(severity) : SEVERITIES.length;
  return problems.toSorted((one, other) => rank(one) - rank(other));
}

/** True if the problem makes the cluster unhealthy now. */
export function isOpen({ severity, endedMs }: Problem): boolean {
  return severity !== "notice" && endedMs === undefined;
}

/** `atMs` is the time at which the status was received. */
export function clusterProblems(cluster: ClusterView, atMs = Date.now()): Problem[] {
  const each = (severity: Problem["severity"], texts: readonly string[]): Problem[] =>
    texts.map((text) => {
      const id = Number(/^node (\d+) (?:\S+ )?is (?:down|rejected)/.exec(text)?.[1]);
      const down = cluster.nodes.find(({ node }) => node === id);
      return {
        severity,
        text: sentence(text),
        view: "cluster",
        ...(down && { advice: outageText(down, atMs) }),
      };
    });
  // A restore or abandon is planned, so `paxlock status` only warns. Clients get no locks meanwhile.
  const restoring = restoreWarnings(cluster.nodes);
  const listedApart = [...restoring, ...agentWarnings(cluster.nodes)];
  return [
    ...each("critical", [...cluster.problems, ...restoring]),
    ...toleranceProblems(cluster),
    ...each(
      "warning",
      cluster.warnings.filter((text) => !listedApart.includes(text)),
    ),
    ...agentProblems(cluster),
    ...failingSinks(cluster),
    ...each("notice", cluster.changes),
    ...each("notice", cluster.mixed ? ["the nodes run different versions"] : []),
  ];
}

function agentProblems({ nodes }: ClusterView): Problem[] {
  return AGENT_FAULTS.flatMap((fault): Problem[] => {
    const text = agentWarning(nodes, fault);
    return text === null
      ? []
      : [{ id: `agents ${fault}`, severity: "warning", text, view: "agents" }];
  });
}

/** Reports each failing history sink with the affected nodes. Any node may export, so a sink can fail on only some. */
function failingSinks({ nodes }: ClusterView): Problem[] {
  const errors = nodes.flatMap(({ node, sinkErrors = [] }) =>
    sinkErrors.map((one) => ({ ...one, node })),
  );
  return [...new Set(errors.map(({ sink }) => sink))].map((name) => {
    const own = errors.filter(({ sink }) => sink === name);
    const where = `${own.length === 1 ? "node" : "nodes"} ${own.map(({ node }) => node).join(", ")}`;
    const text = `History sink ${name} is failing on ${where}: ${own[0]?.error ?? ""}`;
    return { id: `sink ${name}`, severity: "warning", text, advice: BUFFER_ADVICE };
  });
}

/** Returns the replicated groups that have exactly a majority of working voters. */
export function fragileGroups({ nodes, groups }: ClusterView): number[] {
  return groups
    .map((group) => toleranceOf(nodes, [group]))
    .filter(
      ({ failures, voters, workingVoters }) =>
        failures === 0 && voters > 1 && 2 * workingVoters > voters,
    )
    .map(({ weakestGroup }) => weakestGroup);
}

function toleranceProblems(cluster: ClusterView): Problem[] {
  const groups = fragileGroups(cluster);
  if (groups.length === 0) return [];
  const text = `${groups.length === 1 ? "Group" : "Groups"} ${groups.join(", ")} cannot survive another failure`;
  const advice =
    "If one more voter stops, the affected locks become unavailable. Postpone restarts of the working nodes.";
  return [{ id: "tolerance", severity: "warning", text, advice, view: "cluster" }];
}

export function tenantProblems({ limits, usage }: Tenant): Problem[] {
  return RESOURCES.flatMap(({ name, format }): Problem[] => {
    const severity = severityOf(usage[name], limits[name]);
    if (severity === null) return [];
    const [how, limit] = [severity === "critical" ? "at" : "near", name.toUpperCase()];
    const text = `Tenant ${limits.name} is ${how} its ${limit} limit: ${format(usage[name])} of ${format(limits[name])}`;
    const advice = `Requests over the limit fail with QUOTA. An administrator can raise it with TENANT SET.`;
    return [{ id: `tenant ${limits.name} ${name}`, severity, text, advice, view: "tenants" }];
  });
}

export function lockProblems({ patterns }: Pick<LockStats, "patterns">): Problem[] {
  return patterns.flatMap(({ tenant, db, locks }) =>
    locks
      .filter(({ warning }) => warning === "stuck")
      .map((stats): Problem => {
        const lock = { tenant: tenant ?? "", db, key: stats.key };
        const text = `Lock ${lockText(lock)} is stuck`;
        const advice = warningText(stats).join(" ");
        return { id: `stuck ${JSON.stringify(lock)}`, severity: "warning", text, advice, lock };
      }),
  );
}

export function nodeProblems({
  node,
  stateBytes,
  stateBytesMax,
  history,
}: Pick<Activity, "node" | "stateBytes" | "stateBytesMax" | "history">): Problem[] {
  const severity = severityOf(stateBytes, stateBytesMax);
  const text = `Keys use ${bytes(stateBytes)} of the ${bytes(stateBytesMax)} memory limit on node ${node}`;
  const advice =
    "At the limit, new locks fail with OOM. Look for keys without a lease, or add memory.";
  return [
    ...(severity === null ? [] : [{ id: `memory ${node}`, severity, text, advice }]),
    ...sinkProblems(history),
  ];
}

function sinkProblems({ problem, sinks }: HistoryStatus): Problem[] {
  const problems: Problem[] =
    problem === "" ? [] : [{ severity: "warning", text: `History: ${problem}` }];
  for (const { name, pending, lagMs, dropped } of sinks) {
    if (lagMs > HISTORY_LAG_MS) {
      const text = `History sink ${name} is ${duration(lagMs)} behind: ${plural(pending, "event")} to store`;
      problems.push({ id: `lag ${name}`, severity: "warning", text, advice: BUFFER_ADVICE });
    }
    if (dropped === 0) continue;
    // The count of lost events never falls, so a warning about it would never clear.
    const text = `History sink ${name} has lost ${plural(dropped, "event")} since it was added`;
    problems.push({ severity: "notice", text });
  }
  return problems;
}

/** Reports the gaps in a recent period as one problem. */
export function gapProblems({ warnings }: HistoryAnswer): Problem[] {
  const gaps = warnings.filter(({ code }) => code === "gap");
  if (gaps.length === 0) return [];
  const time = (ms: number): string => `${day(ms)} ${clock(ms)}`;
  const fromMs = Math.min(...gaps.map((gap) => gap.fromMs ?? 0));
  const to = time(Math.max(...gaps.map(({ toMs }) => toMs ?? 0)));
  const period = fromMs === 0 ? `before ${to}` : `between ${time(fromMs)} and ${to}`;
  const advice =
    "Timelines of that period are incomplete. If the database was down, raise --history-buffer.";
  return [
    {
      severity: "warning",
      text: `The history has a gap: events ${period} were lost`,
      advice,
    },
  ];
}
