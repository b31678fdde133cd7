/**
 * The test runner: `run.ts <mode> [--shard=I/N] [file or part of a path]…`. `runner/plan.ts` defines the modes.
 *
 * A failed file's output is shown in full, and a passed file's only where it contains `summary: `. The last line is
 * always `N passed, N failed[, N skipped]`. The exit code is 0 only if something passed and nothing failed.
 */
import { availableParallelism } from "node:os";
import { parseArgs } from "node:util";
import { bundleAll } from "./bundle.ts";
import { CORE_PAIRS } from "./cores.ts";
import { checksFor } from "./runner/checks.ts";
import { runInOwnProcess, UNIT_WORKER, workerLane } from "./runner/execute.ts";
import { MODES, planOf } from "./runner/plan.ts";
import { missingPrerequisite } from "./runner/prerequisites.ts";
import { killAllGroups } from "./runner/process-group.ts";
import { progress } from "./runner/progress.ts";
import { schedule } from "./runner/schedule.ts";
import { shardOf } from "./runner/shard.ts";
import { bundles, removeWorkspace } from "./runner/workspace.ts";

async function main(): Promise<void> {
  const { values, positionals } = parseArgs({
    allowPositionals: true,
    options: { shard: { type: "string", default: "1/1" } },
  });
  const [given = "quick", ...patterns] = positionals;
  const mode = MODES.find((each) => each === given);
  if (mode === undefined) {
    progress.total.fail(`${given} is unknown: give one of ${MODES.join(", ")}`);
    return;
  }
  const plan = shardOf(planOf(mode, patterns), values.shard);
  const missing = missingPrerequisite(plan);
  if (missing !== null) {
    progress.total.fail(missing);
    return;
  }
  const { unit, endToEnd, background } = plan;
  const checks = [...checksFor(plan)];
  const paths = [...unit, ...endToEnd, ...background].map(({ path }) => path);
  progress.plan(checks.length + paths.length);
  await bundleAll([UNIT_WORKER, ...paths], bundles);

  const unitLane = workerLane(unit);
  const lanes = Math.min(8, availableParallelism(), checks.length + unit.length);
  const checkLanes = Array.from({ length: lanes }, async () => {
    for (let next = checks.shift(); next !== undefined; next = checks.shift()) await next();
  });
  // Each worker compiles the product again, so more workers than cores only waste CPU time.
  const unitLanes = background.length === 0 ? lanes : CORE_PAIRS;
  const unitTests = Promise.all(checkLanes.slice(0, unitLanes).map((lane) => lane.then(unitLane)));
  await Promise.all(checkLanes);

  if (endToEnd.length > 0 && !process.env["PAXLOCK_TEST_BUILT"]) {
    await Promise.all([unitTests, workerLane(background.filter(({ kind }) => kind === "test"))()]);
    console.log("end-to-end and long tests not run: the build failed");
    return;
  }
  await schedule(endToEnd, runInOwnProcess, workerLane(background), CORE_PAIRS, unitTests);
}

function finish(): void {
  // Running tests would write new files into the workspace.
  killAllGroups();
  progress.close();
  removeWorkspace();
}

for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
  // Both `timeout` and npm may send the signal. With `once`, the second one would interrupt the clean-up.
  process.on(signal, () => {
    progress.total.fail(`stopped by ${signal}`);
    finish();
    process.exit(1);
  });
}

try {
  await main();
} catch (thrown) {
  console.log(thrown);
  progress.total.fail("the runner itself failed");
}
finish();
