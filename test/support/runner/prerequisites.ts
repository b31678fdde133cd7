/** Detects a system on which a test run would fail for an obscure reason. */
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import { platformProblem } from "../../../src/config/platform.ts";
import type { Plan } from "./plan.ts";
import { root } from "./test-files.ts";

const { satisfies } = createRequire(import.meta.url)("semver") as {
  readonly satisfies: (version: string, range: string) => boolean;
};

/** Returns why the plan cannot run here, or null. */
export function missingPrerequisite(
  { checks }: Plan,
  nodeVersion = process.versions.node,
): string | null {
  return (
    platformProblem("the test runner") ??
    (checks.includes("lint") ? linterProblem(nodeVersion) : null)
  );
}

/** The binaries of these tools are optional packages, which npm silently omits on an unsupported Node.js. */
function linterProblem(nodeVersion: string): string | null {
  for (const tool of ["oxlint", "oxfmt"]) {
    const manifest = readFileSync(join(root, "node_modules", tool, "package.json"), "utf8");
    const { engines } = JSON.parse(manifest) as { engines: { node: string } };
    if (satisfies(nodeVersion, engines.node)) continue;
    return `${tool} needs Node.js ${engines.node}, not ${nodeVersion}; upgrade Node.js and repeat npm ci, or use npm run test:unit`;
  }
  return null;
}
