/** Runs one seed, reports its outcome, and minimises a failed run. */
import { BugError } from "../../src/base/assert.ts";
import { AgentRun } from "./agents/agent-run.ts";
import { Violation } from "./checkers/checker.ts";
import { Livelock } from "./event-queue.ts";
import type { Fault } from "./faults.ts";
import { LastingRun } from "./lasting/lasting-run.ts";
import { ClientRun } from "./real-clients/client-run.ts";
import { DisasterRun } from "./disaster/disaster-run.ts";
import type { RunOptions } from "./simulation.ts";
import { NotAlive, Simulation } from "./simulation.ts";
import type { FaultKind, Swarm } from "./swarm.ts";
import type { Tally } from "./tally.ts";

export const EXIT = {
  ok: 0,
  usage: 2,
  correctness: 10,
  liveness: 11,
  crash: 12,
  nondeterminism: 13,
} as const;

export interface Passed {
  readonly kind: "passed";
  readonly swarm: Swarm;
  readonly tally: Tally;
  readonly digest: string;
}

export interface Failed {
  readonly kind: "failed";
  readonly exit: number;
  readonly swarm: Swarm;
  /** The checker and invariant, or the assertion, that failed. */
  readonly reason: string;
  /** The stack trace of a failed assertion. Empty for a checker violation. */
  readonly stack: string;
  readonly atMs: number;
  readonly nodes: readonly string[];
  readonly trace: readonly string[];
  readonly faults: readonly Fault[];
}

export type Outcome = Passed | Failed;

function runOf(options: RunOptions): Simulation | DisasterRun | LastingRun | AgentRun {
  const { agents, lasting, recovery = "off" } = options.given;
  if (agents !== undefined) return new AgentRun(options);
  if (lasting !== undefined) return new LastingRun(options);
  return recovery === "off" ? new Simulation(options) : new DisasterRun(options);
}

export function runOnce(options: RunOptions): Outcome {
  const simulation = runOf(options);
  const { swarm, trace } = simulation;
  try {
    const tally = simulation.run();
    return { kind: "passed", swarm, tally, digest: trace.digest() };
  } catch (thrown) {
    return failureOf(simulation, thrown);
  }
}

/** Like {@link runOnce}, but also runs real clients, which need promises. */
export async function runAny(options: RunOptions): Promise<Outcome> {
  if (options.given.realClients !== true) return runOnce(options);
  const run = new ClientRun(options);
  try {
    const tally = await run.run();
    return { kind: "passed", swarm: run.swarm, tally, digest: run.trace.digest() };
  } catch (thrown) {
    return failureOf(run, thrown);
  }
}

function failureOf(run: ReturnType<typeof runOf> | ClientRun, thrown: unknown): Failed {
  if (!(thrown instanceof Error)) throw thrown;
  const atMs = run.events.nowMs;
  return {
    kind: "failed",
    exit: exitOf(thrown),
    swarm: run.swarm,
    reason: thrown instanceof BugError ? `assertion: ${thrown.message}` : thrown.message,
    stack: thrown instanceof Violation || thrown instanceof NotAlive ? "" : (thrown.stack ?? ""),
    atMs,
    nodes: run.describe(),
    trace: run.trace.last(),
    faults: run.faults.filter((fault) => fault.atMs <= atMs),
  };
}

function exitOf(thrown: Error): number {
  if (thrown instanceof Violation) return EXIT.correctness;
  return thrown instanceof NotAlive || thrown instanceof Livelock ? EXIT.liveness : EXIT.crash;
}

/** The reduced set of faults with which a run still fails. */
export interface Minimised {
  readonly kinds: readonly FaultKind[];
  readonly without: ReadonlySet<number>;
  readonly faults: readonly Fault[];
  readonly tries: number;
}

/** Limits the attempts, so that minimising a failure takes no longer than finding it. */
const TRIES_MAX = 120;

/**
 * Removes kinds of faults, and then individual faults, as long as the run ends with the same exit code. The
 * smaller run may fail for a different reason, but is easier to read.
 */
export function minimise(
  options: RunOptions,
  failed: Failed,
  triesMax: number = TRIES_MAX,
): Minimised {
  let tries = 0;
  let best = failed;
  let kinds = failed.swarm.faults;
  let without = new Set(options.without);
  const stillFails = (
    someKinds: readonly FaultKind[],
    someWithout: ReadonlySet<number>,
  ): boolean => {
    if (tries >= triesMax) return false;
    tries += 1;
    const given = { ...options.given, faults: someKinds };
    const outcome = runOnce({ ...options, given, without: someWithout, trace: "off" });
    if (outcome.kind === "passed" || outcome.exit !== failed.exit) return false;
    best = outcome;
    return true;
  };
  for (const kind of failed.swarm.faults) {
    const fewer = kinds.filter((other) => other !== kind);
    if (stillFails(fewer, without)) kinds = fewer;
  }
  // Try to remove half of the faults, then a quarter, and so on down to single faults.
  let share = Math.ceil(best.faults.length / 2);
  while (share >= 1 && tries < triesMax) {
    const ids = best.faults.map(({ id }) => id);
    for (let from = 0; from < ids.length; from += share) {
      const more = new Set([...without, ...ids.slice(from, from + share)]);
      if (stillFails(kinds, more)) without = more;
    }
    share = share === 1 ? 0 : Math.ceil(share / 2);
  }
  return { kinds, without, faults: best.faults.filter(({ id }) => !without.has(id)), tries };
}
