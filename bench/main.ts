/**
 * `npm run bench`: runs the selected benchmarks and prints their tables.
 *
 * Results go to standard output, and progress to standard error. A missed target is shown, but is not a failure. The
 * exit code is 1 if a measurement fails, and 2 for an invalid command line. Child processes are killed and the data
 * directory is removed on exit, even after an error or a signal.
 */
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { inspect } from "node:util";
import { VERSION } from "../src/config/version.ts";
import { paxlockCommand } from "../test/support/paxlock-process.ts";
import { missingPrograms, type Program } from "../test/support/programs.ts";
import { measureAgent } from "./agent/agent.ts";
import { AGENT_PARTS } from "./agent/parts.ts";
import { measureBackup } from "./backup.ts";
import { measuredCommit } from "./commit.ts";
import { costTable, measureCost } from "./cost/cost.ts";
import { deployedCostTable } from "./cost/deployed-results.ts";
import { measureDeployedCost } from "./cost/deployed.ts";
import { measureHeldCost } from "./cost/held.ts";
import { measureListing } from "./cost/listing.ts";
import { COST_PARTS } from "./cost/parts.ts";
import { measureDeployments } from "./deployments/deployments.ts";
import { deploymentsText } from "./deployments/results.ts";
import { fairnessText, measureFairness } from "./fairness/fairness.ts";
import { faultsTable, measureFaults } from "./faults/faults.ts";
import { measureFollowerReads, measureFollowerWrites } from "./followers/followers.ts";
import { followersTable } from "./followers/table.ts";
import { measureEmbedded } from "./history/embedded.ts";
import { measureHistoryQueries } from "./history/queries.ts";
import { measureHistoryRecording } from "./history/recording.ts";
import { buildPaxlock, paxlockSystem, redisSystem } from "./lock-server.ts";
import { describeMachine } from "./machine.ts";
import { tableText, type Table } from "./manual/table.ts";
import { measureMemory } from "./memory.ts";
import { microNames, runMicro } from "./microbenchmarks.ts";
import { measureMoves } from "./moves/moves.ts";
import { parseOptions, USAGE, type BenchOptions, type Section } from "./options.ts";
import { measureFleet } from "./overload/fleet.ts";
import { measureOverload } from "./overload/overload.ts";
import { fleetTable, holdersTable, OVERLOAD_PARTS, overloadTable } from "./overload/results.ts";
import { measurePeak } from "./peak/peak.ts";
import { peakTable } from "./peak/results.ts";
import { chartSvg, peersChart } from "./peers/chart.ts";
import { measurePeers } from "./peers/peers.ts";
import { etcdService } from "./peers/servers/etcd.ts";
import { PROMISES, peersText } from "./peers/tables.ts";
import { profile } from "./profile.ts";
import { compare } from "./redis/comparison.ts";
import { comparisonTable, figureTable, loadTable } from "./report.ts";
import type { Report } from "./results.ts";
import { growthSvg, growthTable } from "./scale/growth-results.ts";
import { measureGrowth } from "./scale/growth.ts";
import { measureScale, scaleTable } from "./scale/scale.ts";
import { measureSoak, soakTable } from "./soak/soak.ts";
import { honestTable, tenantsTable } from "./tenants/table.ts";
import { measureHonest, measureTenants } from "./tenants/tenants.ts";
import { trafficTable } from "./traffic/tables.ts";

const EXIT_FAILED = 1;
const EXIT_USAGE = 2;
const SIGNALS = { SIGINT: 130, SIGTERM: 143, SIGHUP: 129 } as const;
/** A faster fsync means that the directory is not on a real disk. */
const DISK_SYNC_MS_MIN = 0.01;

const temporary = fileURLToPath(new URL("../.tmp", import.meta.url));

const parsed = parseOptions(process.argv.slice(2));
switch (parsed.kind) {
  case "help":
    console.log(USAGE);
    break;
  case "wrong":
    console.error(`bench: ${parsed.message}\n\n${USAGE}`);
    process.exitCode = EXIT_USAGE;
    break;
  case "run":
    try {
      await run(parsed.options);
    } catch (thrown) {
      console.error(`bench: ${explain(thrown)}`);
      process.exitCode = EXIT_FAILED;
    }
    // A client library may still retry a server that the benchmark has killed.
    process.stdout.write("", () => process.exit());
    break;
}

async function run(options: BenchOptions): Promise<void> {
  const { sections } = options;
  const missing = missingPrograms(programsFor(options));
  if (missing.length > 0) throw new Error(missing.join("\n"));
  if (sections.some((section) => section !== "micro" && section !== "traffic")) buildPaxlock();
  // Without this, the test helpers would start nodes from the TypeScript sources, which run more slowly.
  process.env["PAXLOCK_TEST_BUILT"] = "1";

  const parent = options.directory ?? temporary;
  mkdirSync(parent, { recursive: true });
  const directory = mkdtempSync(join(parent, "bench-"));
  process.on("exit", () => {
    // A server that was killed a moment ago may still write its last file.
    rmSync(directory, { recursive: true, force: true, maxRetries: 10 });
  });
  for (const [signal, exitCode] of Object.entries(SIGNALS)) {
    process.once(signal, () => {
      console.error(`stopped by ${signal}`);
      process.exit(exitCode);
    });
  }

  const report: Report = {
    date: new Date().toISOString(),
    command: ["npm run bench --", ...process.argv.slice(2)].join(" "),
    short: options.short,
    rounds: options.rounds,
    machine: describeMachine(directory),
    versions: {
      node: serverNodeVersion(),
      paxlock: VERSION,
      commit: measuredCommit(),
      redis: null,
    },
    redis: null,
    memory: null,
    cost: null,
    deployedCost: null,
    heldCost: null,
    listing: null,
    agent: null,
    moves: null,
    backup: null,
    scale: null,
    growth: null,
    peak: null,
    overload: null,
    fleet: null,
    tenants: null,
    honest: null,
    fairness: null,
    peers: null,
    deployments: null,
    followerReads: null,
    followerWrites: null,
    traffic: null,
    faults: null,
    soak: null,
    queries: null,
    embedded: null,
    history: null,
    micro: [],
  };
  printHead(report);
  for (const section of sections) await runSection(section, { options, directory, report });
  if (options.json !== null) writeFileSync(options.json, `${JSON.stringify(report, null, 2)}\n`);
}

async function runSection(
  section: Section,
  { options, directory, report }: { options: BenchOptions; directory: string; report: Report },
): Promise<void> {
  const { short, rounds } = options;
  const keep = options.directory ?? temporary;
  const progress = (line: string): void => {
    console.error(line);
  };
  switch (section) {
    case "redis": {
      const [paxlock, redis] = [paxlockSystem(), redisSystem()];
      report.versions.redis = redis.title;
      report.redis = await compare({ paxlock, redis, directory, rounds, short, progress });
      console.log(`## ${paxlock.title} compared with ${redis.title}\n`);
      console.log(`${howCompared(rounds)}\n\n${comparisonTable(report.redis)}\n`);
      break;
    }
    case "memory":
      report.memory = await measureMemory({ system: paxlockSystem(), directory, short, progress });
      console.log(`## Memory and restart\n\n${figureTable(report.memory)}\n`);
      break;
    case "cost": {
      const { costParts = COST_PARTS } = options;
      if (costParts.includes("direct")) {
        report.cost = await measureCost({ ...options, directory, progress });
        console.log(`## Cost per lock/unlock pair\n\n${costTable(report.cost)}\n`);
      }
      if (costParts.includes("deployed")) {
        report.deployedCost = await measureDeployedCost({ ...options, directory, progress });
        show(
          "CPU time per pair of the generated deployment",
          deployedCostTable(report.deployedCost),
        );
      }
      if (costParts.includes("held")) {
        report.heldCost = await measureHeldCost({ ...options, directory, progress });
        show("CPU time per pair with held locks", deployedCostTable(report.heldCost));
      }
      if (costParts.includes("listing")) {
        report.listing = await measureListing({ ...options, directory, progress });
        console.log(`## CPU time per listed lock\n\n${loadTable(report.listing)}\n`);
      }
      break;
    }
    case "agent":
      report.agent = await measureAgent({ ...options, directory, progress });
      console.log(`## The agent\n\n${loadTable(report.agent)}\n`);
      break;
    case "moves":
      report.moves = await measureMoves({ directory, rounds, short, progress });
      console.log(`## Slot moves\n\n${loadTable(report.moves)}\n`);
      break;
    case "backup":
      report.backup = await measureBackup({ directory, rounds, short, progress });
      console.log(`## Backup and restore\n\n${loadTable(report.backup)}\n`);
      break;
    case "scale":
      report.scale = await measureScale({ directory, rounds, short, progress });
      show("Throughput relative to three nodes", scaleTable(report.scale));
      break;
    case "growth":
      report.growth = await measureGrowth({ directory, rounds, short, progress });
      show("Growth under load", growthTable(report.growth.phases));
      if (options.svg !== null) writeFileSync(options.svg, growthSvg(report.growth));
      break;
    case "peak":
      report.peak = await measurePeak({ directory, rounds, short, progress });
      show("Peak load", peakTable(report.peak));
      break;
    case "overload": {
      const { overloadParts = OVERLOAD_PARTS } = options;
      if (overloadParts.includes("pipelines")) {
        report.overload = await measureOverload({ directory, rounds, short, progress });
        show("Three times the capacity", overloadTable(report.overload));
        show("Holders during the overload", holdersTable(report.overload));
      }
      if (overloadParts.includes("fleet")) {
        report.fleet = await measureFleet({ directory, rounds, short, progress });
        show("Three times the capacity, from a fleet", fleetTable(report.fleet));
      }
      break;
    }
    case "history":
      report.history = await measureHistoryRecording({ rounds, short, progress });
      console.log(`## Cost of history\n\n${loadTable(report.history)}\n`);
      break;
    case "queries":
      report.queries = await measureHistoryQueries({ short, progress });
      console.log(`## History queries\n\n${loadTable(report.queries)}\n`);
      break;
    case "embedded":
      report.embedded = await measureEmbedded(short);
      console.log(`## Embedded history database\n\n${loadTable(report.embedded)}\n`);
      break;
    case "tenants": {
      const { workloads, seconds } = options;
      const run = { directory, short, rounds, workloads, seconds, progress };
      report.honest = await measureHonest(run);
      console.log(`## Tenants that are alone\n\n${honestTable(report.honest, !short)}\n`);
      report.tenants = await measureTenants(run);
      console.log(`## Tenant isolation\n\n${tenantsTable(report.tenants, !short)}\n`);
      break;
    }
    case "fairness":
      report.fairness = await measureFairness({
        directory,
        short,
        selection: options.cases ?? {},
        progress,
      });
      console.log(`## Fair queueing\n\n${fairnessText(report.fairness)}\n`);
      break;
    case "peers": {
      report.peers = await measurePeers({
        directory,
        rounds,
        short,
        parts: options.parts,
        progress,
      });
      console.log(`## Paxlock compared with other lock services\n\n${howPeered(rounds)}\n`);
      console.log(`${peersText(report.peers)}\n\n${PROMISES}\n`);
      if (options.svg !== null) {
        writeFileSync(options.svg, chartSvg(peersChart(report.peers, chartNote(report))));
      }
      // The successful measurements have been printed, but any failed measurement must fail the run.
      if (report.peers.failures.length > 0) process.exitCode = EXIT_FAILED;
      break;
    }
    case "deployments":
      report.deployments = await measureDeployments({ ...options, directory, progress });
      console.log(`## Deployments\n\n${aboutRounds(rounds)}\n`);
      console.log(`${deploymentsText(report.deployments, report.machine.diskSyncMs.median)}\n`);
      if (report.deployments.failures.length > 0) process.exitCode = EXIT_FAILED;
      break;
    case "follower-reads":
      report.followerReads = await measureFollowerReads({ directory, rounds, short, progress });
      console.log(`## Writes during reads\n\n${tableText(followersTable(report.followerReads))}\n`);
      break;
    case "follower-writes":
      report.followerWrites = await measureFollowerWrites({ directory, rounds, short, progress });
      console.log(`## Early answers\n\n${tableText(followersTable(report.followerWrites))}\n`);
      break;
    case "traffic":
      // Only this suite needs the simulator, which is slow to load.
      report.traffic = (await import("./traffic/traffic.ts")).measureTraffic({ short, progress });
      console.log(
        `## Per idle node and second\n\n${tableText(trafficTable(report.traffic, "idle"))}\n`,
      );
      console.log(`## Per pair\n\n${tableText(trafficTable(report.traffic, "pairs"))}\n`);
      break;
    case "faults":
      report.faults = await measureFaults({ ...options, directory, progress });
      console.log(`## Faults, compared with ${etcdService().title()}\n`);
      console.log(`${faultsTable(report.faults)}\n`);
      break;
    case "soak":
      report.soak = await measureSoak({ directory, short, progress });
      console.log(`## Soak\n\n${soakTable(report.soak)}\n`);
      break;
    case "micro":
      for (const name of microNames()) {
        progress(`microbenchmark ${name}`);
        const result = await runMicro(name, short);
        report.micro.push(result);
        console.log(`## Microbenchmark ${name}\n\n${result.output}\n`);
      }
      break;
    case "profile":
      for (const text of await profile({ directory, keep, short })) {
        console.log(`## Profile\n\n${text}\n`);
      }
      break;
  }
}

/** `SERVER_NODE` can select another Node.js for the servers than the one that runs the benchmark. */
function serverNodeVersion(): string {
  return execFileSync(paxlockCommand([]).command, ["--version"], { encoding: "utf8" }).trim();
}

function show(title: string, table: Table): void {
  console.log(`## ${title}\n\n${tableText(table)}\n`);
  if (table.caption !== undefined) console.log(`${table.caption}\n`);
}

function programsFor({
  sections,
  costParts = COST_PARTS,
  agentParts = AGENT_PARTS,
}: BenchOptions): Program[] {
  const needs: Partial<Record<Section, readonly Program[]>> = {
    redis: ["redis-server", "redis-benchmark"],
    agent: agentParts.includes("migration") ? ["redis-server", "openssl"] : [],
    queries: ["initdb"],
    history: ["initdb"],
    profile: ["redis-benchmark"],
    fairness: ["redis-server"],
    cost: [
      ...(costParts.includes("deployed") ? (["go", "cc"] as const) : []),
      ...(costParts.includes("listing") ? (["redis-server"] as const) : []),
    ],
    deployments: ["go", "cc"],
    "follower-reads": ["go", "cc"],
    "follower-writes": ["go", "cc"],
    faults: ["go", "cc", "prlimit"],
  };
  return [...new Set(sections.flatMap((section) => needs[section] ?? []))];
}

function printHead({ date, command, machine, versions, short }: Report): void {
  const { processor, cores, memoryGigabytes, system, loadBefore, diskSyncMs } = machine;
  const lines = [
    `# Benchmark of Paxlock ${versions.paxlock}`,
    "",
    `- command: \`${command}\``,
    `- date: ${date}`,
    `- machine: ${processor}, ${cores} cores, ${memoryGigabytes} GB, ${system}`,
    `- disk: append and fdatasync ${diskSyncMs.median.toFixed(3)} ms, p99 ${diskSyncMs.p99.toFixed(3)} ms`,
    `- node: ${versions.node}`,
    `- load average before the run: ${loadBefore.toFixed(2)}`,
  ];
  if (short)
    lines.push("- short run: it only checks that the benchmark works, and applies no targets");
  if (diskSyncMs.median < DISK_SYNC_MS_MIN) {
    lines.push(
      "- WARNING: fsync is too fast for a real disk; choose a directory on a disk with --dir",
    );
  }
  console.log(`${lines.join("\n")}\n`);
}

function aboutRounds(rounds: number): string {
  return `Results are medians of ${rounds} ${rounds === 1 ? "round" : "rounds"}, with minimum and maximum.`;
}

function howCompared(rounds: number): string {
  return [
    "The servers take turns, with the same commands and the same initial keys.",
    aboutRounds(rounds),
    "A ratio is Paxlock's result divided by Redis's in the same round. In a cell with two values, Paxlock",
    "comes first. Redis runs without snapshots (save). Keys are drawn at random from a million (10,000 in",
    "a short run), and a repeated key is not acquired or released again. Server CPU time includes work",
    "that the server defers until it is idle.",
  ].join("\n");
}

function howPeered(rounds: number): string {
  return [
    "All services keep running on the loopback interface and the same disk, and one at a time is under",
    "load. Workers share one connection per server, but have their own if they compete for locks.",
    "LOCK.ACQUIRE, the Lock RPC and ZooKeeper queue their requests; the others retry after 100 to 300 ms,",
    "which is redlock's default. etcd uses one lease per process, which is cheaper than one per lock. All",
    "timeouts are far above the measured times. Latency includes delays in the client process, which shares",
    "the CPUs with the servers. Each round starts with a different system.",
    aboutRounds(rounds),
  ].join("\n");
}

/** Describes the date, the machine and the rounds of a chart, in one line. */
function chartNote({ date, machine, rounds, short }: Report): string {
  const day = date.slice(0, 10);
  const where = `${machine.processor}, ${machine.cores} cores for clients and servers`;
  return `${day}, ${where}, medians of ${rounds}${short ? "; short run, not representative" : ""}`;
}

/** Formats an error with its causes. */
function explain(thrown: unknown): string {
  if (!(thrown instanceof Error)) return typeof thrown === "string" ? thrown : inspect(thrown);
  return thrown.cause === undefined
    ? thrown.message
    : `${thrown.message}\n${explain(thrown.cause)}`;
}
