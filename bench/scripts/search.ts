/** Searches for programs that crash the state machine, differ between engines, or are slow for their steps. */
import { readFileSync } from "node:fs";
import { runInNewContext } from "node:vm";
import { Prng } from "../../src/base/prng.ts";
import type { ScriptEngine } from "../../src/machine/script/port.ts";
import { Choices } from "../../test/machine/script/generator/choices.ts";
import type { Program, ProgramMaker } from "../../test/machine/script/generator/programs.ts";
import {
  describe,
  programMakers,
  scriptProgram,
} from "../../test/machine/script/generator/programs.ts";
import type { Result } from "../../test/machine/script/generator/run.ts";
import { runProgram } from "../../test/machine/script/generator/run.ts";
import { newEngine } from "../../test/machine/script/script-fixture.ts";
import { OtherNode } from "../../test/machine/script/generator/other-node.ts";

export interface SearchOptions {
  readonly seconds: number;
  readonly seed: string;
  /** Selects functions, operators and commands by name. */
  readonly only: RegExp;
  /** The Node.js binaries whose results are compared with those of this process. */
  readonly nodes: readonly string[];
}

export interface SearchReport {
  readonly programs: number;
  readonly compared: number;
  readonly faults: readonly string[];
  readonly emptyLoopMs: number;
  /** The slowest program of each of the slowest subjects, with its CPU time relative to an endless empty loop. */
  readonly slowest: readonly {
    readonly program: Program;
    readonly ratio: number;
    readonly reply: string;
  }[];
}

/** The slowest known program of one subject. Keeping one for each stops a single gap from hiding the others. */
interface Candidate {
  readonly make: ProgramMaker;
  choices: Choices;
  cpuMs: number;
}

const EMPTY_LOOP = scriptProgram("empty loop", "while true do end");
const STALL_MS = 3_000;
/** The largest set-up creates 240,000 holders. */
const SET_UP_MS = 30_000;
const SLOWEST_SHOWN = 25;
/** A program this much slower than the empty loop is printed as soon as it is found. */
const NOTEWORTHY_RATIO = 2.5;
const COMPARED_ONE_IN = 8;

/** The CPU time of this thread, which is what other requests would wait for on an otherwise idle machine. */
function threadMs(): number {
  // This call makes Linux update the counter.
  process.cpuUsage();
  return Number(readFileSync("/proc/thread-self/schedstat", "latin1").split(" ")[0]) / 1e6;
}

/**
 * Interrupts a program that stalls. It first reads the clock when its set-up has ended. The timer measures elapsed time,
 * so the program is repeated if it only waited for a CPU.
 */
function runOrStall(run: (clock: () => number) => Result): Result {
  for (let timeout = 2 * STALL_MS; ; timeout *= 2) {
    let deadlineMs = threadMs() + SET_UP_MS;
    const work = (): Result =>
      run(() => {
        deadlineMs = threadMs() + STALL_MS;
        return threadMs();
      });
    try {
      return runInNewContext("work()", { work }, { timeout }) as Result;
    } catch (thrown) {
      if ((thrown as { code?: string }).code !== "ERR_SCRIPT_EXECUTION_TIMEOUT") throw thrown;
      if (threadMs() > deadlineMs) throw new Error(`no reply after ${STALL_MS} ms of CPU time`);
    }
  }
}

export async function search(
  { seconds, seed, only, nodes }: SearchOptions,
  progress: (line: string) => void,
): Promise<SearchReport> {
  const random = new Prng(seed);
  let engine: ScriptEngine = await newEngine();
  const others = nodes.map((binary) => new OtherNode(binary));
  const run = (program: Program): Result =>
    runOrStall((clock) => runProgram(engine, program, { clock }));
  const medianMs = (program: Program): number =>
    [0, 1, 2].map(() => run(program).cpuMs).sort((a, b) => a - b)[1] ?? 0;
  let candidates = (await programMakers())
    .filter((make) => only.test(make(new Choices(0), 1).subject))
    .map((make): Candidate => ({ make, choices: new Choices(0), cpuMs: 0 }));
  if (candidates.length === 0) throw new Error(`no function or command matches ${only.source}`);

  const faults: string[] = [];
  let [programs, compared] = [0, 0];
  const noteworthyMs = NOTEWORTHY_RATIO * medianMs(EMPTY_LOOP);
  const endMs = threadMs() + 1000 * seconds;
  for (; threadMs() < endMs && candidates.length > 0; programs += 1) {
    const [one, other] = [random.pick(candidates), random.pick(candidates)];
    const isMutation = random.chance(1, 2);
    const candidate = isMutation && other.cpuMs > one.cpuMs ? other : one;
    const name = `${seed} ${programs}`;
    const choices = isMutation ? candidate.choices.mutate(name) : new Choices(name);
    const program = candidate.make(choices, isMutation ? Infinity : random.pick([1, 30, Infinity]));
    try {
      const result = run(program);
      if (result.cpuMs > candidate.cpuMs) {
        // The second run leaves out JIT compilation and the garbage of earlier programs.
        const again = run(program);
        if (again.digest !== result.digest) throw new Error("a second run differs");
        const cpuMs = Math.min(result.cpuMs, again.cpuMs);
        if (cpuMs > Math.max(candidate.cpuMs, noteworthyMs))
          progress(`# ${program.subject}: ${cpuMs.toFixed(0)} ms\n${describe(program)}\n`);
        if (cpuMs > candidate.cpuMs) Object.assign(candidate, { choices, cpuMs });
      }
      if (others.length > 0 && random.chance(1, COMPARED_ONE_IN)) {
        compared += 1;
        const node = random.pick(others);
        const { digest, reply } = await node.run(program);
        if (digest !== result.digest)
          throw new Error(`${node.binary} differs: ${reply}, not ${result.reply}`);
      }
    } catch (thrown) {
      const fault = `${program.subject}: ${String(thrown)}\n${describe(program)}`;
      faults.push(fault);
      progress(`${fault}\n`);
      candidates = candidates.filter((each) => each !== candidate);
      engine = await newEngine();
    }
  }
  for (const node of others) node.stop();

  const slowest = candidates
    .sort((a, b) => b.cpuMs - a.cpuMs)
    .slice(0, SLOWEST_SHOWN)
    .flatMap(({ make, choices }) => {
      const program = make(choices, Infinity);
      try {
        return [
          { program, reply: run(program).reply, ratio: medianMs(program) / medianMs(EMPTY_LOOP) },
        ];
      } catch (thrown) {
        faults.push(`${program.subject}: ${String(thrown)}\n${describe(program)}`);
        progress(`${faults.at(-1)}\n`);
        return [];
      }
    });
  return {
    programs,
    compared,
    faults,
    emptyLoopMs: medianMs(EMPTY_LOOP),
    slowest: slowest.sort((a, b) => b.ratio - a.ratio),
  };
}
