/** The steps of a test run that are not test files: build, format, lint and types. */
import { readFileSync } from "node:fs";
import type { Plan } from "./plan.ts";
import { runNode } from "./process-group.ts";
import { progress } from "./progress.ts";
import { scratchFiles } from "./workspace.ts";

const stepLimitMs = 600_000;

/** One check that is not a test file; it counts as one test. */
async function step(title: string, args: readonly string[]): Promise<boolean> {
  const files = scratchFiles();
  const startedMs = performance.now();
  const tally = progress.begin(title);
  const { code, killed, computedMs } = await runNode({
    args,
    ...files,
    // The type checkers are Go programs. Fewer collections save 15% of their CPU time, and use 200 MB more memory.
    env: { GOGC: "400" },
    watch: () => (performance.now() - startedMs > stepLimitMs ? "killed: took too long" : null),
  });
  if (killed !== null) tally.fail(killed);
  else if (code === 0) tally.passed += 1;
  else tally.fail(`exit code ${code ?? "none"}`);
  progress.end(title, () => readFileSync(files.output, "utf8"), computedMs);
  return code === 0 && killed === null;
}

export type Check = () => Promise<unknown>;

const TSC = "node_modules/typescript7/bin/tsc";

/** Builds the product. End-to-end tests depend on this step. */
const build: Check = async () => {
  const npm = process.env["npm_execpath"];
  const byShell = [
    "-e",
    "require('child_process').execSync('npm run build', { stdio: 'inherit' })",
  ];
  const args = npm ? [npm, "run", "build"] : byShell;
  if (await step("build", args)) process.env["PAXLOCK_TEST_BUILT"] = "1";
};

const typesOfSource: Check = () =>
  step("types of src", [
    TSC,
    "-p",
    "src",
    "--noEmit",
    "--incremental",
    "false",
    "--tsBuildInfoFile",
    "null",
  ]);

/** The build includes these checks. */
const TYPES_OF_PRODUCT: readonly Check[] = [
  typesOfSource,
  () => step("types of the dashboard", [TSC, "-p", "src/http/dashboard"]),
];

const CACHED = ["--incremental", "--tsBuildInfoFile", ".tmp/types.tsbuildinfo"];
const OTHER_TYPES: readonly Check[] = [
  () => step("types", [TSC, "-p", "tsconfig.json", "--noEmit", ...CACHED]),
  () => step("types of the pure folders", [TSC, "-p", "src/tsconfig.pure.json", "--noEmit"]),
];

const LINT: readonly Check[] = [
  () => step("lint", ["node_modules/oxlint/bin/oxlint", "--deny-warnings"]),
  () => step("format", ["node_modules/oxfmt/bin/oxfmt", "--check"]),
];

/** `PAXLOCK_TEST_BUILT` skips the build. */
export function checksFor({ checks, needsBuild }: Plan): readonly Check[] {
  const builds = needsBuild && !process.env["PAXLOCK_TEST_BUILT"];
  const steps = builds ? [build] : [];
  if (checks.includes("lint")) steps.push(...LINT);
  if (checks.includes("typecheck")) steps.push(...(builds ? [] : TYPES_OF_PRODUCT), ...OTHER_TYPES);
  return steps;
}
