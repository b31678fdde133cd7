/** What git knows about the checkout under test. Tests also run in copies without git. */
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";

/** The full id of a commit; null without git, without a repository, or if the history lacks it. */
export function commitId(root: string, revision: string): string | null {
  // A copy inside another repository must not use that repository.
  if (!existsSync(join(root, ".git"))) return null;
  const args = ["-C", root, "rev-parse", "--verify", "--quiet", `${revision}^{commit}`];
  const { status, stdout } = spawnSync("git", args, { encoding: "utf8" });
  return status === 0 ? stdout.trim() : null;
}

/** A number that depends on the commit alone or, without git, on the contents of `src`. */
export function checkoutNumber(root: string): number {
  return Buffer.from(commitId(root, "HEAD") ?? sourceDigest(root), "hex").readUInt32BE();
}

function sourceDigest(root: string): string {
  const hash = createHash("sha256");
  const names = readdirSync(join(root, "src"), { recursive: true, encoding: "utf8" });
  for (const name of names.filter((each) => each.endsWith(".ts")).sort()) {
    hash.update(readFileSync(join(root, "src", name)));
  }
  return hash.digest("hex");
}
