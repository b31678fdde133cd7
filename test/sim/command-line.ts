/** The simulator's command line. It runs seeds, prints a report, and chooses an exit code for the kind of failure. */
import { execFileSync } from "node:child_process";
import { randomInt } from "node:crypto";
import { VERSION } from "../../src/config/version.ts";
import { Violation } from "./checkers/checker.ts";
import { describeFault } from "./faults.ts";
import type { Flags } from "./options.ts";
import { readFlags, USAGE } from "./options.ts";
import type { Failed, Passed } from "./outcome.ts";
import { EXIT, minimise, runAny } from "./outcome.ts";
import { SteadyCluster } from "./placement/steady-cluster.ts";
import type { RunOptions } from "./simulation.ts";
import { swarmLines } from "./swarm.ts";
import { countLine, OF_AGENTS, OF_REAL_CLIENTS, Tally } from "./tally.ts";
import { TRACE_HEADER } from "./trace.ts";

/** In a shorter series, a kind of event may be missing by chance. */
const RUNS_TO_BE_VARIED = 100;
/** The series length from which every kind of event is required with `--placement=any`. */
const PLACED_RUNS_TO_BE_VARIED = 500;

const PROGRESS_EVERY_RUNS = 250;

type Print = (...lines: readonly string[]) => void;

function commit(): string {
  try {
    return execFileSync("git", ["rev-parse", "HEAD"], { encoding: "utf8", stdio: "pipe" }).trim();
  } catch {
    return "unknown";
  }
}

/** Derives the seed of one run in a series. A single run uses the seed unchanged. */
function seedOf(seed: string, run: number, runs: number): string {
  return runs === 1 ? seed : `${seed}-${run}`;
}

function replayLine(seed: string, overrides: readonly string[]): string {
  return ["npm run sim --", `--seed=${seed}`, ...overrides].join(" ");
}

function printFailure(failed: Failed, options: RunOptions, flags: Flags, print: Print): void {
  print("", `FAILED ${failed.reason}`);
  if (failed.stack !== "") print(failed.stack);
  print(`at ${failed.atMs.toFixed(3)} ms`, ...failed.nodes);
  print(TRACE_HEADER, ...failed.trace);
  print(`replay: ${replayLine(options.seed, flags.overrides)}`);
  const { realClients, lasting, agents } = options.given;
  if (!flags.minimise || (realClients ?? lasting ?? agents) !== undefined) return;
  const small = minimise(options, failed);
  print(`made smaller in ${small.tries} runs; what is left of ${failed.faults.length} faults:`);
  print(...small.faults.map((fault) => `  ${describeFault(fault)}`));
  const kinds = small.kinds.length === 0 ? "none" : small.kinds.join(",");
  const overrides = flags.overrides.filter((flag) => !/^--(faults|without)=/.test(flag));
  overrides.push(`--faults=${kinds}`);
  if (small.without.size > 0) overrides.push(`--without=${[...small.without].join(",")}`);
  print(`replay of the smaller one: ${replayLine(options.seed, overrides)}`);
}

/** A run that failed, and the simulator's exit code for it. */
interface Failure {
  readonly kind: "failed";
  readonly exit: number;
  readonly reason: string;
}

async function runSeed(options: RunOptions, flags: Flags, print: Print): Promise<Passed | Failure> {
  const outcome = await runAny(options);
  if (outcome.kind === "failed") {
    print(...swarmLines(outcome.swarm));
    printFailure(outcome, options, flags, print);
    return outcome;
  }
  if (!flags.twice) return outcome;
  const again = await runAny({ ...options, trace: "off" });
  if (again.kind === "passed" && again.digest === outcome.digest) return outcome;
  const reason = `seed ${options.seed} ran differently the second time`;
  print(`FAILED ${reason}`, `replay: ${replayLine(options.seed, flags.overrides)} --twice`);
  return { kind: "failed", exit: EXIT.nondeterminism, reason };
}

/** The results of a series so far. */
class Series {
  readonly total = new Tally();
  /** By seed. */
  readonly failures = new Map<string, Failure>();
  readonly startedMs = performance.now();
  readonly #cpuBefore = process.cpuUsage();
  /** The number of passed runs, by their initial node count. */
  readonly #passedByNodes = new Map<number, number>();
  readonly #passedByReads = new Map<string, number>();
  runs = 0;

  add(seed: string, outcome: Passed | Failure): void {
    this.runs += 1;
    if (outcome.kind === "failed") {
      this.failures.set(seed, outcome);
      return;
    }
    this.total.merge(outcome.tally);
    const { nodes, reads } = outcome.swarm;
    this.#passedByReads.set(reads, (this.#passedByReads.get(reads) ?? 0) + 1);
    this.#passedByNodes.set(nodes, (this.#passedByNodes.get(nodes) ?? 0) + 1);
  }

  get progress(): string {
    const seconds = ((performance.now() - this.startedMs) / 1000).toFixed(1);
    const { user, system } = process.cpuUsage(this.#cpuBefore);
    const cpu = `${((user + system) / 1e6).toFixed(1)} s of CPU time`;
    return `${this.runs} runs in ${seconds} s (${cpu}), ${this.failures.size} failed`;
  }

  summary(): readonly string[] {
    const sizes = [...this.#passedByNodes]
      .sort(([one], [other]) => one - other)
      .map(([nodes, runs]) => countLine(`passed with ${nodes} nodes`, runs));
    const modes = [...this.#passedByReads].map(([reads, runs]) =>
      countLine(`passed with ${reads} reads`, runs),
    );
    return [this.progress, ...sizes, ...modes, ...this.total.lines()];
  }
}

/** Lists the events that a series of this length should have had, but did not. */
function missingIn({ runs, total }: Series, { given, overrides }: Flags): readonly string[] {
  if (overrides.length === 0) return runs < RUNS_TO_BE_VARIED ? [] : total.missing();
  if (overrides.join() === "--real-clients" && runs >= RUNS_TO_BE_VARIED) {
    return OF_REAL_CLIENTS.filter((kind) => total.of(kind) === 0);
  }
  if (overrides.join() === "--agents=any" && runs >= RUNS_TO_BE_VARIED) {
    return OF_AGENTS.filter((kind) => total.of(kind) === 0);
  }
  const isPlacementOnly =
    given.isPlaced === true && overrides.every((flag) => /^--(placement=|short$)/.test(flag));
  return isPlacementOnly && runs >= PLACED_RUNS_TO_BE_VARIED ? total.missingWithPlacement() : [];
}

function report(series: Series, flags: Flags, print: Print): number {
  print("", ...series.summary());
  for (const [seed, { reason }] of series.failures) {
    print(`FAILED ${reason}`, `  ${replayLine(seed, flags.overrides)}`);
  }
  const [first] = series.failures.values();
  if (first !== undefined) return first.exit;
  const missing = missingIn(series, flags);
  if (missing.length === 0) return EXIT.ok;
  print(`FAILED nothing of this happened in ${series.runs} runs: ${missing.join(", ")}`);
  return EXIT.correctness;
}

function runSteady(seed: string, nodes: number, minutes: number, print: Print): number {
  try {
    new SteadyCluster({ seed, nodes, minutes, write: print }).run();
    return EXIT.ok;
  } catch (thrown) {
    if (!(thrown instanceof Violation)) throw thrown;
    print(`FAILED ${thrown.message}`);
    return EXIT.correctness;
  }
}

/** Returns the exit code. */
export async function simulate(args: readonly string[], print: Print): Promise<number> {
  const flags = readFlags(args);
  if (typeof flags === "string") {
    print(flags === "" ? USAGE : `${flags}\n\n${USAGE}`);
    return flags === "" ? EXIT.ok : EXIT.usage;
  }
  const seed = flags.seed ?? String(randomInt(2 ** 47));
  print(`paxlock ${VERSION} simulator, commit ${commit()}`, `seed ${seed}`);
  if (flags.overrides.length > 0) print(`given ${flags.overrides.join(" ")}`);
  if (flags.steady !== null) return runSteady(seed, flags.steady, flags.minutes ?? 60, print);
  const series = new Series();
  const endMs = series.startedMs + (flags.minutes ?? Infinity) * 60_000;
  const { index, count } = flags.shard;
  for (let run = index; run <= flags.runs && performance.now() < endMs; run += count) {
    const options: RunOptions = {
      seed: seedOf(seed, run, flags.runs),
      given: flags.given,
      without: flags.without,
      trace: flags.trace,
      write: print,
    };
    const outcome = await runSeed(options, flags, print);
    if (outcome.kind === "failed" && !flags.keepGoing) return outcome.exit;
    if (outcome.kind === "passed" && flags.runs === 1)
      print(...swarmLines(outcome.swarm), `digest ${outcome.digest}`);
    series.add(options.seed, outcome);
    if (series.runs % PROGRESS_EVERY_RUNS === 0) print(`so far ${series.progress}`);
  }
  return report(series, flags, print);
}
