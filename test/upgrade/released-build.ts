/** Real builds of earlier commits, made from the git history and cached in `.tmp/earlier-builds`. */
import { execFile } from "node:child_process";
import { chmodSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { commitId } from "../support/checkout.ts";

const run = promisify(execFile);
const ROOT = fileURLToPath(new URL("../../", import.meta.url));
const CACHE = join(ROOT, ".tmp/earlier-builds");
const NPM_OPTIONS = ["--ignore-scripts", "--prefer-offline", "--no-audit", "--no-fund"];

export interface ReleasedCommit {
  readonly commit: string;
  readonly version: string;
  readonly featureLevel: number;
}

/** The last release with the first format of history events. */
export const RELEASE_0_5: ReleasedCommit = {
  commit: "b19e4db9e9e18ef66e4b336f331b5c3e8c8683f4",
  version: "0.5.1",
  featureLevel: 8,
};

/** The newest release that cannot run in a cluster with this build. */
export const REJECTED_RELEASE: ReleasedCommit = {
  commit: "a9c9b34edbe32628ed7e296d978e1f76b426765a",
  version: "0.14.0",
  featureLevel: 17,
};

/** The start of a rolling upgrade, and the baseline of the cost benchmark. */
export const LAST_RELEASE: ReleasedCommit = {
  commit: "0605eaf7ac4b06c520b3e118c6c839686f1b6f20",
  version: "0.15.0",
  featureLevel: 18,
};

/** Why a commit cannot be built here, such as in a shallow clone; null if it can. */
export function unavailable(commit: string): string | null {
  if (commitId(ROOT, commit) !== null) return null;
  return `the git history of this checkout lacks commit ${commit.slice(0, 7)}`;
}

/**
 * The root of a build of `commit`, without the dashboard. It has the packages of its own lock file, such as its Lua
 * interpreter, so a test file that calls this needs the tag `online`.
 */
export async function releasedBuild(commit: string): Promise<URL> {
  const root = join(CACHE, commit);
  if (!existsSync(root)) {
    mkdirSync(CACHE, { recursive: true });
    const cwd = mkdtempSync(`${root}-`);
    try {
      const files = [
        "package.json",
        "package-lock.json",
        "tsconfig.json",
        "src",
        "test/upgrade/replay.ts",
      ];
      // Releases before 0.7.2 have no build scripts.
      const scripts = await run("git", ["ls-tree", commit, ".build"], { cwd: ROOT });
      if (scripts.stdout !== "") files.push(".build");
      await run("git", ["archive", "-o", join(cwd, "source.tar"), commit, ...files], { cwd: ROOT });
      await run("tar", ["-xf", "source.tar"], { cwd });
      await run("npm", ["ci", "--include=dev", ...NPM_OPTIONS], { cwd });
      await run("npm", ["run", "build:programs"], { cwd });
      await run("npm", ["prune", "--omit=dev", ...NPM_OPTIONS], { cwd });
      rmSync(join(cwd, "source.tar"));
      // Only its owner may read a temporary directory, but the systemd test runs the build as a service user.
      chmodSync(cwd, 0o755);
      renameSync(cwd, root);
    } catch (thrown) {
      // Another test process may have finished the same build first.
      if (!existsSync(root)) throw thrown;
    } finally {
      rmSync(cwd, { recursive: true, force: true });
    }
  }
  return pathToFileURL(join(root, "/"));
}
