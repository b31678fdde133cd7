/** The command line of `npm run bench`. */
import { parseArgs } from "node:util";
import { AGENT_PARTS, type AgentPart } from "./agent/parts.ts";
import { COST_PARTS, type CostPart } from "./cost/parts.ts";
import { CHOICES, PLAN_OPTIONS, planError, readPlan, type Plan } from "./deployments/plan.ts";
import { CASES, selectionError, type Selection } from "./fairness/cases.ts";
import { SCENES } from "./faults/scenes.ts";
import { OVERLOAD_PARTS, type OverloadPart } from "./overload/results.ts";
import { DEFAULT_PARTS, PARTS, type Part } from "./peers/parts.ts";
import { HONEST } from "./tenants/honest.ts";
import { WORKLOADS } from "./tenants/workloads.ts";

export const SECTIONS = ["redis", "memory", "micro"] as const;
/** Sections that run only when they are named. */
const NAMED_SECTIONS = [
  "cost",
  "agent",
  "moves",
  "backup",
  "scale",
  "growth",
  "peak",
  "overload",
  "tenants",
  "fairness",
  "peers",
  "deployments",
  "follower-reads",
  "follower-writes",
  "traffic",
  "faults",
  "soak",
  "profile",
  "queries",
  "embedded",
  "history",
] as const;
export type Section = (typeof SECTIONS)[number] | (typeof NAMED_SECTIONS)[number];

export interface BenchOptions {
  readonly sections: readonly Section[];
  /** A smoke run of a few seconds, whose results are not compared with the targets. */
  readonly short: boolean;
  readonly rounds: number;
  /** Where to write all results, or null. */
  readonly json: string | null;
  /** Where to draw the chart, or null. */
  readonly svg: string | null;
  /** The parts of the `peers` suite to run. */
  readonly parts: readonly Part[];
  /** The parts of the `agent` suite to run. Absent for all. */
  readonly agentParts?: readonly AgentPart[];
  /** The parts of the `cost` suite to run. Absent for all. */
  readonly costParts?: readonly CostPart[];
  /** The parts of the `overload` suite to run. Absent for all. */
  readonly overloadParts?: readonly OverloadPart[];
  /** The cases of the `fairness` suite to run. Absent unless that suite is named. */
  readonly cases?: Selection;
  /** The cases of the `deployments` suite to run. Absent unless that suite is named. */
  readonly plan?: Plan;
  /** The scenes of the `faults` suite to run. Absent for all. */
  readonly faults?: readonly string[];
  /** The workloads of the `tenants` suite to run. Absent for all. */
  readonly workloads?: readonly string[];
  /** The length of each measurement of the `tenants` suite. Absent for the default. */
  readonly seconds?: number;
  /** The commit that the `cost` and `deployments` suites compare with, if one was named. */
  readonly commit?: string;
  /** The parent of the run's temporary directory, which selects the disk to measure. Null for `.tmp`. */
  readonly directory: string | null;
}

const SUITE_PARTS: Partial<Record<Section, readonly string[]>> = {
  peers: PARTS,
  agent: AGENT_PARTS,
  cost: COST_PARTS,
  overload: OVERLOAD_PARTS,
};

/** The median of fewer rounds is meaningless. */
const ROUNDS_MIN = 3;
const ROUNDS_MAX = 99;

export const USAGE = `npm run bench -- [redis|memory|micro|cost|agent|moves|backup|scale|growth|peak|overload|tenants|fairness|peers|deployments|faults|soak|profile|queries|history] [options]

  redis          Paxlock compared with redis-server --appendonly yes --appendfsync always
  memory         memory for each held lock, time of a restart with all of them
  micro          parts alone: bench/micro/*.ts
  cost [commit]  function calls, allocations, system calls and CPU time per lock/unlock pair,
                 compared with a commit (default: the last release), and the CPU time of the
                 generated deployment, also with held locks; about 14 minutes, and needs Go,
                 Java and Maven
  agent          the pauses and costs of paxlock agent, also in a migration; about 8 minutes
  moves          what 2,000 workers notice while half of all hash slots move, and back
  backup         backup and restore of a million locks, and the latency that a backup adds
  scale          throughput of six and nine nodes relative to three; about 9 minutes
  growth         two tenants while an overloaded cluster grows to six nodes; about 3 minutes
  peak           5,000 connections at up to 10,000 locks per second, direct and deployed; 2 minutes
  overload       lock holders and a second tenant at three times the capacity; about 5 minutes,
                 and needs Python, Java and Maven
  tenants        honest tenants alone, and while another one misbehaves in several ways;
                 about 6 minutes per round
  fairness       20 workers of unmodified lock libraries on one key, on Redis and with --nx-wait;
                 about 9 minutes, and needs Python, Go, Ruby, Java and Maven
  peers          Paxlock compared with etcd, ZooKeeper, redlock over five Redis, and one Redis;
                 about 20 minutes
  deployments [commit]
                 Paxlock, a current etcd, ZooKeeper and a commit with Go clients, on one machine,
                 in three zones and in three regions; about 40 minutes, and needs Go, Java and Maven;
                 delays packets as root, and otherwise uses a proxy
  follower-reads how reads delay writes through distant followers; 40 seconds, and needs Go
  follower-writes
                 early answers on and off, on short links; about 2 minutes, and needs Go
  traffic        peer messages and bytes of 3 to 30 simulated nodes; about a minute
  faults         Paxlock and etcd with one slow or broken node; about 40 minutes
  soak           heap, leadership and readiness under saturating and light load; 45 minutes
  queries        who held a lock at a given time, on ten million events in PostgreSQL;
                 about 6 minutes and 6 GB of disk
  history        the CPU time of three nodes per lock/unlock pair, with and without history;
                 about 40 seconds per round
  profile        where the server's time goes, with 50 clients and with 50 × pipeline 16
                 (the first three without one of these words)

  --short        a smoke run of a few seconds, without targets
  --rounds <n>   rounds of comparisons, ${ROUNDS_MIN} to ${ROUNDS_MAX} (default ${ROUNDS_MIN}; with --short 1);
                 tenants also accepts fewer
  --json <file>  writes all figures there as well
  --svg <file>   draws the chart of peers or growth there
  --part <name>  runs only this part of peers; may be repeated (default: all but redis and locks):
                 ${PARTS.join(", ")};
                 or of agent: ${AGENT_PARTS.join(", ")};
                 or of cost: ${COST_PARTS.join(", ")};
                 or of overload: ${OVERLOAD_PARTS.join(", ")}
  --fault <name> runs only this fault, such as leader-fsync-1s; may be repeated
  --workload <name>
                 runs only this workload of tenants, such as "large values"; may be repeated
  --library <name>, --hold <ms>, --mode <name>
                 run only these cases of fairness; each may be repeated:
                 ${CASES.library.join(", ")};
                 ${CASES.hold.join(", ")}; ${CASES.mode.join(", ")}
  --loop <name>, --topology <name>, --system <name>, --rate <pairs/s>, --lock <name>, --workers <n>
                 run only these cases of deployments; each may be repeated:
                 ${CHOICES.loop.join(", ")}; ${CHOICES.topology.join(", ")};
                 ${CHOICES.system.join(", ")}; ${CHOICES.rate.join(", ")};
                 ${CHOICES.lock.join(", ")}; ${CHOICES.workers.join(", ")}
  --seconds <n>  length of each measurement of deployments (default 3) or tenants (default 5)
  --dir <folder> where data is kept during the run, and profiles after it; choose the disk
                 (default .tmp)
  --help         this text
`;

export type ParsedOptions =
  | { readonly kind: "run"; readonly options: BenchOptions }
  | { readonly kind: "help" }
  | { readonly kind: "wrong"; readonly message: string };

/** Reads the arguments after `npm run bench --`. */
export function parseOptions(args: readonly string[]): ParsedOptions {
  let parsed;
  try {
    parsed = parseArgs({
      args: [...args],
      allowPositionals: true,
      options: {
        short: { type: "boolean", default: false },
        rounds: { type: "string" },
        json: { type: "string" },
        svg: { type: "string" },
        part: { type: "string", multiple: true },
        fault: { type: "string", multiple: true },
        workload: { type: "string", multiple: true },
        library: { type: "string", multiple: true },
        hold: { type: "string", multiple: true },
        mode: { type: "string", multiple: true },
        ...PLAN_OPTIONS,
        dir: { type: "string" },
        help: { type: "boolean", short: "h", default: false },
      },
    });
  } catch (thrown) {
    return { kind: "wrong", message: thrown instanceof Error ? thrown.message : String(thrown) };
  }
  const { values, positionals } = parsed;
  if (values.help) return { kind: "help" };
  const sections: Section[] = [];
  let commit: string | undefined;
  for (const [index, name] of positionals.entries()) {
    const section = [...SECTIONS, ...NAMED_SECTIONS].find((known) => known === name);
    if (section !== undefined) sections.push(section);
    else if (["cost", "deployments"].includes(positionals[index - 1] ?? "")) commit = name;
    else return { kind: "wrong", message: `unknown benchmark "${name}"` };
  }
  const isTenants = sections.join() === "tenants";
  const roundsMin = isTenants ? 1 : ROUNDS_MIN;
  const rounds = values.rounds === undefined ? null : Number(values.rounds);
  if (
    rounds !== null &&
    !(Number.isInteger(rounds) && rounds >= roundsMin && rounds <= ROUNDS_MAX)
  ) {
    return { kind: "wrong", message: `--rounds must be ${roundsMin} to ${ROUNDS_MAX}` };
  }
  if (values.svg !== undefined && sections.includes("peers") === sections.includes("growth")) {
    return { kind: "wrong", message: "--svg needs either peers or growth" };
  }
  const named = values.part;
  const partLists = sections
    .map((section) => SUITE_PARTS[section])
    .filter((one) => one !== undefined);
  if (named !== undefined && partLists.length !== 1) {
    return { kind: "wrong", message: "--part needs either peers, agent, cost or overload" };
  }
  const unknown = named?.find((name) => !partLists.flat().includes(name));
  if (unknown !== undefined) return { kind: "wrong", message: `unknown part "${unknown}"` };
  const faults = values.fault;
  const scenes = SCENES.map(({ name }) => name);
  if (faults?.some((name) => !sections.includes("faults") || !scenes.includes(name))) {
    return {
      kind: "wrong",
      message: `--fault needs the faults benchmark, and one of ${scenes.join(", ")}`,
    };
  }
  const workloads = values.workload;
  const known = [...HONEST.keys(), ...WORKLOADS.keys()];
  if (workloads?.some((name) => !sections.includes("tenants") || !known.includes(name))) {
    return {
      kind: "wrong",
      message: `--workload needs the tenants benchmark, and one of ${known.join("; ")}`,
    };
  }
  const { seconds, ...others } = values;
  if (isTenants && seconds !== undefined && !(Number(seconds) >= 1 && Number(seconds) <= 60))
    return { kind: "wrong", message: "--seconds must be 1 to 60" };
  const cases = { library: values.library, hold: values.hold, mode: values.mode };
  const message =
    selectionError(cases, sections.includes("fairness")) ??
    planError(isTenants ? others : values, sections.includes("deployments"));
  if (message !== null) return { kind: "wrong", message };
  return {
    kind: "run",
    options: {
      sections: sections.length === 0 ? SECTIONS : sections,
      short: values.short,
      rounds: rounds ?? (values.short ? 1 : ROUNDS_MIN),
      json: values.json ?? null,
      svg: values.svg ?? null,
      parts: named === undefined ? DEFAULT_PARTS : PARTS.filter((part) => named.includes(part)),
      ...(sections.includes("cost") &&
        named !== undefined && { costParts: COST_PARTS.filter((part) => named.includes(part)) }),
      ...(sections.includes("agent") &&
        named !== undefined && { agentParts: AGENT_PARTS.filter((part) => named.includes(part)) }),
      ...(sections.includes("overload") &&
        named !== undefined && {
          overloadParts: OVERLOAD_PARTS.filter((part) => named.includes(part)),
        }),
      ...(sections.includes("fairness") && { cases }),
      ...(sections.includes("deployments") && { plan: readPlan(values) }),
      ...(faults !== undefined && { faults }),
      ...(workloads !== undefined && { workloads }),
      ...(isTenants && seconds !== undefined && { seconds: Number(seconds) }),
      ...(commit !== undefined && { commit }),
      directory: values.dir ?? null,
    },
  };
}
