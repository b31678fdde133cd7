/** The build program: `main.ts <step>…`. It needs no shell, so that the client can also be built on Windows. */
import { spawnSync } from "node:child_process";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { platformProblem } from "../src/config/platform.ts";
import { bundleCommonJs, bundleDashboard, bundlePrograms, root } from "./bundles.ts";
import { buildLua } from "./lua.ts";

// The compiler and esbuild are short-lived Go programs, which gain little from frequent garbage collection.
process.env["GOGC"] ??= "400";

const STEPS = new Map<string, () => void | Promise<void>>([
  ["all", all],
  ["programs", bundlePrograms],
  ["lua", buildLua],
  ["commonjs", bundleCommonJs],
  ["dashboard", dashboard],
  ["clean", () => rmSync(join(root, "dist"), { recursive: true, force: true })],
  ["check-platform", checkPlatform],
]);

async function all(): Promise<void> {
  announce("1/4: checking the types");
  compile("src");
  announce("2/4: the server");
  await bundlePrograms();
  announce("3/4: the client");
  await bundleCommonJs();
  announce("4/4: the dashboard");
  await dashboard();
}

/** Standard output may belong to a command such as `npm pack --json`. */
function announce(step: string): void {
  if (process.env["npm_config_loglevel"] !== "silent") process.stderr.write(`Building ${step}\n`);
}

async function dashboard(): Promise<void> {
  compile("src/http/dashboard");
  await bundleDashboard();
}

/** `npm start` needs the shell's `exec` to pass signals to the server. Windows would fail there without a reason. */
function checkPlatform(): void {
  const problem = platformProblem("the Paxlock server");
  if (problem !== null) fail(problem);
}

function compile(project: string): void {
  // Parallel checkers repeat much of each other's work.
  const args = ["node_modules/typescript7/bin/tsc", "-p", project, "--checkers", "1"];
  const { status, error } = spawnSync(process.execPath, args, { cwd: root, stdio: "inherit" });
  if (status !== 0) fail(error?.message ?? `the type check of ${project} failed`);
}

function fail(message: string): never {
  process.stderr.write(`${message}\n`);
  process.exit(1);
}

const usage = `give one or more of these build steps: ${[...STEPS.keys()].join(", ")}`;
const steps = process.argv.slice(2).map((name) => STEPS.get(name) ?? fail(usage));
if (steps.length === 0) fail(usage);
for (const step of steps) await step();
