/**
 * Prints the progress of a test run, in the same form for terminals and logs: a line per finished step or
 * file, the running parts if none has finished for a while, the cost by directory, and the final test count.
 */
import { availableParallelism, loadavg } from "node:os";
import { Tally } from "../results.ts";

interface Part {
  readonly startedMs: number;
  readonly tally: Tally;
}

/** After this long without output, the running parts are listed. */
const SILENCE_MS = 30_000;

/** The runner's own lanes keep the load average below this many processes per core. */
const STARVED_LOAD = 4;

/** Returns the text that follows a failure's cause on a starved machine, and otherwise an empty string. */
export function starvationNote(load: number, cores: number): string {
  if (load <= STARVED_LOAD * cores) return "";
  return ` [the machine was starved, with a load of ${Math.round(load)} on ${cores} cores, which can exceed a time limit]`;
}

class Progress {
  readonly total = new Tally();
  readonly #startedMs = performance.now();
  readonly #running = new Map<string, Part>();
  /** The sum of the elapsed times of the files in each directory of `test`, and of the other steps. */
  readonly #costMs = new Map<string, number>();
  readonly #silence: NodeJS.Timeout;
  #planned = 0;
  #ended = 0;

  constructor() {
    this.#silence = setInterval(() => {
      this.#printRunning();
    }, SILENCE_MS).unref();
  }

  /** Adds to the number of planned steps and files. */
  plan(parts: number): void {
    this.#planned += parts;
  }

  /** Begins a part; its tests are counted in the tally returned. */
  begin(title: string): Tally {
    const tally = new Tally();
    this.#running.set(title, { startedMs: performance.now(), tally });
    return tally;
  }

  /**
   * Prints a part's result line, followed by its output if it failed, and adds it to the total. If the part
   * ran its own processes, their CPU time follows the elapsed time.
   */
  end(title: string, output: () => string, computedMs = 0): void {
    const part = this.#running.get(title);
    if (part === undefined) throw new Error(`${title} was not begun`);
    this.#running.delete(title);
    this.#silence.refresh();
    this.#ended += 1;
    const { tally, startedMs } = part;
    const directory = /^test\/[^/]+/.exec(title)?.[0] ?? "build and checks";
    this.#costMs.set(directory, (this.#costMs.get(directory) ?? 0) + performance.now() - startedMs);
    const place = `${String(this.#ended).padStart(String(this.#planned).length)}/${this.#planned}`;
    const result = tally.failed === 0 ? "ok  " : "FAIL";
    // Searching the log for "failed" should find only real failures.
    const count = tally.count.replace(", 0 failed", "");
    const computed = computedMs === 0 ? "" : `, computed ${(computedMs / 1000).toFixed(1)}`;
    console.log(`${result}  ${place}  ${title}  ${count}  ${secondsSince(startedMs)} s${computed}`);
    const note = starvationNote(loadavg()[0] ?? 0, availableParallelism());
    const failures = tally.failures.map((failure) => failure + note);
    if (tally.failed === 0) {
      for (const line of output().split("\n")) {
        // uvu's progress marks may precede a test's output on the same line.
        const [shown] = /^suite ".*" skipped: .*|\bsummary: .*/.exec(line) ?? [];
        if (shown !== undefined) console.log(`      ${shown}`);
      }
    } else {
      console.log(output().trimEnd());
      for (const failure of failures) console.log(`      ${failure}`);
    }
    this.total.passed += tally.passed;
    this.total.failed += tally.failed;
    this.total.skipped += tally.skipped;
    this.total.failures.push(...failures.map((failure) => `${title}  ${failure}`));
  }

  /** Prints what failed and the last line; the exit code is 0 only if something passed, and nothing failed. */
  close(): void {
    clearInterval(this.#silence);
    const { total } = this;
    if (total.passed + total.failed + total.skipped === 0) total.fail("no test was run");
    this.#printCosts();
    if (total.failures.length > 0) console.log("\nFailures:");
    for (const failure of total.failures) console.log(`  ${failure}`);
    console.log(`after ${secondsSince(this.#startedMs)} s:`);
    console.log(total.count);
    process.exitCode = total.failed === 0 && total.passed > 0 ? 0 : 1;
  }

  #printCosts(): void {
    if (this.#costMs.size < 3) return;
    console.log("\nCost by directory (files overlap, so the sum exceeds the duration of the run):");
    for (const [directory, ms] of [...this.#costMs].sort(([, one], [, other]) => other - one))
      console.log(`${(ms / 1000).toFixed(1).padStart(8)} s  ${directory}`);
  }

  #printRunning(): void {
    for (const [title, { startedMs, tally }] of this.#running) {
      const settled = tally.declared - tally.unsettled;
      const tests = tally.declared > 0 ? `${settled} of ${tally.declared} tests, ` : "";
      console.log(`...   ${title}  ${tests}${secondsSince(startedMs)} s so far`);
    }
  }
}

export const progress = new Progress();

function secondsSince(startedMs: number): string {
  return ((performance.now() - startedMs) / 1000).toFixed(1);
}
