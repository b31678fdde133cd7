/** The temporary files of a test run: bundles of the tests, and the output and results of each process. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { root } from "./test-files.ts";

export const scratch = mkdtempSync(join(tmpdir(), "paxlock-run-"));
mkdirSync(join(root, ".tmp"), { recursive: true });
/** Inside the checkout, so that the bundles find its packages. */
export const bundles = mkdtempSync(join(root, ".tmp", "tests-"));
let processes = 0;

export function scratchFiles(): { output: string; results: string } {
  processes += 1;
  const output = join(scratch, `${processes}.output`);
  const results = join(scratch, `${processes}.results`);
  writeFileSync(results, "");
  return { output, results };
}

export function removeWorkspace(): void {
  for (const made of [scratch, bundles])
    rmSync(made, { recursive: true, force: true, maxRetries: 5 });
}
