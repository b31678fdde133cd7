/**
 * The wrapper around uvu. Test files import this module, never uvu itself.
 *
 * It prevents uvu's pitfalls: hooks that fail silently, a forgotten `.run()`, a committed `.only`, tests that
 * hang forever, and empty suites or files that pass. Build fixtures inside a test or with a `with…` helper.
 * `ONLY=regex` selects tests, and is rejected in CI.
 */
import { inspect } from "node:util";
import { suite as uvuSuite } from "uvu";
import { restoreFastStrings } from "./fast-strings.ts";
import { unmetNeeds, type Need } from "./needs.ts";
import { record } from "./results.ts";

export type Body = () => void | Promise<void>;

/** Declares one test. A title states the rule in the present tense. */
export type Test = (title: string, body: Body) => void;

export interface SuiteOptions {
  /** The timeout of each test in ms. It only detects hangs. @default 60000 */
  readonly timeoutMs?: number;
  /** Programs and privileges without which the tests are skipped, or fail when `CI` is set. */
  readonly needs?: Need | readonly Need[];
  /** Why the tests cannot run in this checkout. They are reported as skipped with it, also when `CI` is set. */
  readonly unavailable?: string | null;
}

interface LedgerEntry {
  readonly name: string;
  declared: number;
  settled: number;
  /** uvu prints these only at the end of the suite, which a crash prevents. */
  readonly errors: unknown[];
}

const ledger: LedgerEntry[] = [];
const only = process.env["ONLY"] ? new RegExp(process.env["ONLY"]) : undefined;
if (only && process.env["CI"]) throw new Error("ONLY is for local use, not for CI");

const cleanUps: Body[] = [];

/** Runs `cleanUp` as a part of the running suite's last test, so that its failure is counted. The newest runs first. */
export function afterSuite(cleanUp: Body): void {
  cleanUps.push(cleanUp);
}

/** Declares and runs one suite. A `linuxTest` is skipped on other systems. */
export function suite(
  name: string,
  declare: (test: Test, linuxTest: Test) => void,
  { timeoutMs = 60_000, needs = [], unavailable = null }: SuiteOptions = {},
): void {
  restoreFastStrings();
  const inner = uvuSuite(name);
  const entry: LedgerEntry = { name, declared: 0, settled: 0, errors: [] };
  ledger.push(entry);
  const missing = unmetNeeds(typeof needs === "string" ? [needs] : needs);
  const skipAll = unavailable !== null || (missing.length > 0 && !process.env["CI"]);
  let skipped = 0;
  const skip: Test = (title, body) => {
    skipped += 1;
    record({ kind: "test", suite: name, title, outcome: "skipped" });
    inner.skip(title, body);
  };
  const test: Test = (title, body) => {
    if (skipAll || (only && !only.test(`${name} ${title}`))) {
      skip(title, body);
      return;
    }
    entry.declared += 1;
    inner(title, async () => {
      let result: { outcome: "passed" | "failed"; cause?: string } = { outcome: "passed" };
      try {
        if (missing.length > 0) throw new Error(missing.join(", "));
        const isLast = entry.settled + 1 === entry.declared;
        await (isLast ? withCleanUps : withDeadline)(body, timeoutMs);
      } catch (thrown) {
        result = { outcome: "failed", cause: causeOf(thrown) };
        entry.errors.push(thrown);
        throw thrown instanceof Error ? thrown : new Error(`threw ${inspect(thrown)}`);
      } finally {
        entry.settled += 1;
        record({ kind: "test", suite: name, title, ...result });
      }
    });
  };
  const skipWithoutLinux: Test = (title, body) => {
    console.log(`summary: skipped, needs Linux: ${title}`);
    skip(title, body);
  };
  declare(test, process.platform === "linux" ? test : skipWithoutLinux);
  if (entry.declared + skipped === 0) throw new Error(`suite "${name}" declares no test`);
  if (skipAll) console.log(`suite "${name}" skipped: ${unavailable ?? missing.join(", ")}`);
  record({ kind: "suite", suite: name, declared: entry.declared + skipped, timeoutMs });
  inner.run();
}

/** Returns the first line of an error, and its first place in a test. */
function causeOf(thrown: unknown): string {
  const { message, stack = "" } = thrown instanceof Error ? thrown : new Error(inspect(thrown));
  const [place = "an unknown place"] =
    /(?<=^ +at .*\/)test\/(?!support\/until)[^\s:]+:\d+/m.exec(stack) ?? [];
  return `${message.split("\n", 1).join().slice(0, 300)} (at ${place})`;
}

/** Runs `body` and every clean-up, and throws the first error. */
async function withCleanUps(body: Body, timeoutMs: number): Promise<void> {
  const errors: unknown[] = [];
  for (let step: Body | undefined = body; step !== undefined; step = cleanUps.pop()) {
    await withDeadline(step, timeoutMs).catch((thrown: unknown) => errors.push(thrown));
  }
  if (errors.length > 0) throw errors[0];
}

async function withDeadline(body: Body, timeoutMs: number): Promise<void> {
  let timer: NodeJS.Timeout | undefined;
  const deadline = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`timed out after ${timeoutMs} ms`)), timeoutMs);
  });
  try {
    await Promise.race([body(), deadline]);
  } finally {
    clearTimeout(timer);
  }
}

process.on("exit", () => {
  for (const { name, declared, settled, errors } of ledger) {
    if (settled === declared) continue;
    process.exitCode = 1;
    console.error(
      `suite "${name}": ${settled} of ${declared} tests settled before the process ended`,
    );
    for (const error of errors) console.error(error);
  }
});
