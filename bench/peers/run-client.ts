/** Starts client processes and reads what they measured. */
import { fileURLToPath } from "node:url";
import { compile } from "../../test/support/bundle.ts";
import { ManagedProcess } from "../../test/support/managed-process.ts";
import {
  KILLED,
  READY,
  type ClientOrder,
  type OutageOrder,
  type OutageResult,
  type Step,
  type StepResult,
} from "./order.ts";

const program = fileURLToPath(new URL("client.ts", import.meta.url));
/** Extra time for the process to start and connect, and for requests that are still waiting at the end of a step. */
const LIMIT_BEYOND_STEPS_MS = 90_000;
const OUTAGE_LIMIT_MS = 90_000;
const READY_LIMIT_MS = 60_000;

/** Runs all steps in one client process, and returns a result for each step. */
export async function runSteps(order: ClientOrder): Promise<StepResult[]> {
  const child = await start("steps", order);
  const { code } = await child.waitForExit(limitMs(order.steps));
  if (code !== 0) throw clientFailed(child);
  const results = readLines(child.stdout) as StepResult[];
  if (results.length !== order.steps.length) throw new Error(child.describe());
  return results;
}

/** Runs the workers, and calls `kill` once all are being served. Returns each worker's longest time without a grant. */
export async function runOutage(
  order: OutageOrder,
  kill: () => Promise<void>,
): Promise<OutageResult> {
  const child = await start("outage", order);
  await child.until(() => (child.stdout.startsWith(READY) ? true : null), READY_LIMIT_MS);
  await kill();
  child.signal(KILLED);
  const { code } = await child.waitForExit(OUTAGE_LIMIT_MS);
  if (code !== 0) throw clientFailed(child);
  const [result] = readLines(child.stdout.slice(READY.length)) as OutageResult[];
  if (result === undefined) throw new Error(child.describe());
  return result;
}

async function start(
  word: "steps" | "outage",
  order: ClientOrder | OutageOrder,
): Promise<ManagedProcess> {
  const args = [await compile(program), word, JSON.stringify(order)];
  return new ManagedProcess({ command: process.execPath, args });
}

/** Puts the client's first error line first, because it names the cause and only one line fits in the report. */
function clientFailed(child: ManagedProcess): Error {
  const said = child.stderr.split("\n").find((line) => line.trim() !== "");
  return new Error(`${said ?? "the client said nothing"}\n${child.describe()}`);
}

function limitMs(steps: readonly Step[]): number {
  return steps.reduce(
    (sum, { warmUpMs, settling, measureMs }) =>
      sum + warmUpMs + measureMs + (settling ? settling.windowMs * settling.windowsMax : 0),
    LIMIT_BEYOND_STEPS_MS,
  );
}

function readLines(text: string): unknown[] {
  return text
    .split("\n")
    .filter((line) => line !== "")
    .map((line) => JSON.parse(line) as unknown);
}
