/**
 * The output of a test run, in a terminal and in a log alike: a line for each step and file that ends,
 * a list of what is running when none has ended for a while, and the count of all tests at the end.
 */
import { Tally } from "../results.ts";

interface Part {
  readonly startedMs: number;
  readonly tally: Tally;
}

/** After so long without a line, one says what is running. */
const SILENCE_MS = 30_000;

class Progress {
  readonly total = new Tally();
  readonly #startedMs = performance.now();
  readonly #running = new Map<string, Part>();
  readonly #silence: NodeJS.Timeout;
  #planned = 0;
  #ended = 0;

  constructor() {
    this.#silence = setInterval(() => {
      this.#printRunning();
    }, SILENCE_MS).unref();
  }

  /** Adds steps and files to those that are to come. */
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
   * Prints one line, with the output below it on failure, and adds to the total. Where a part had processes of its
   * own, their processor time stands behind the time it took.
   */
  end(title: string, output: () => string, computedMs = 0): void {
    const part = this.#running.get(title);
    if (part === undefined) throw new Error(`${title} was not begun`);
    this.#running.delete(title);
    this.#silence.refresh();
    this.#ended += 1;
    const { tally, startedMs } = part;
    const place = `${String(this.#ended).padStart(String(this.#planned).length)}/${this.#planned}`;
    const result = tally.failed === 0 ? "ok  " : "FAIL";
    // A search for "failed" is to find failures only.
    const count = tally.count.replace(", 0 failed", "");
    const computed = computedMs === 0 ? "" : `, computed ${(computedMs / 1000).toFixed(1)}`;
    console.log(`${result}  ${place}  ${title}  ${count}  ${secondsSince(startedMs)} s${computed}`);
    if (tally.failed === 0) {
      for (const line of output().split("\n")) {
        // uvu's marks may stand before what a test prints.
        const [shown] = /^suite ".*" skipped: .*|\bsummary: .*/.exec(line) ?? [];
        if (shown !== undefined) console.log(`      ${shown}`);
      }
    } else {
      console.log(output().trimEnd());
      for (const failure of tally.failures) console.log(`      ${failure}`);
    }
    this.total.passed += tally.passed;
    this.total.failed += tally.failed;
    this.total.skipped += tally.skipped;
    this.total.failures.push(...tally.failures.map((failure) => `${title}  ${failure}`));
  }

  /** Prints what failed and the last line; the exit code is 0 only if something passed, and nothing failed. */
  close(): void {
    clearInterval(this.#silence);
    const { total } = this;
    if (total.passed + total.failed + total.skipped === 0) total.fail("no test was run");
    if (total.failures.length > 0) console.log("\nFailures:");
    for (const failure of total.failures) console.log(`  ${failure}`);
    console.log(`after ${secondsSince(this.#startedMs)} s:`);
    console.log(total.count);
    process.exitCode = total.failed === 0 && total.passed > 0 ? 0 : 1;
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
