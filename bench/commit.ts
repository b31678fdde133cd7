/** Identifies the source that a benchmark measures. */
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";
import { commitId } from "../test/support/checkout.ts";

const root = fileURLToPath(new URL("../", import.meta.url));

/** Returns the abbreviated ID of the current commit, or null if there is none or `src` differs from it. */
export function measuredCommit(): string | null {
  const changes = spawnSync("git", ["status", "--porcelain", "--", "src"], { cwd: root });
  if (changes.status !== 0 || changes.stdout.length > 0) return null;
  return commitId(root, "HEAD")?.slice(0, 8) ?? null;
}
