/** Real builds of earlier commits, made from the git history and cached in `.tmp/earlier-builds`. */
import { execFile } from "node:child_process";
import { chmodSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import { promisify } from "node:util";
import { present } from "../../src/base/assert.ts";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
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

/** The last release without numbered requests, and with the first format of history events. */
export const RELEASE_0_5: ReleasedCommit = {
  commit: "b19e4db9e9e18ef66e4b336f331b5c3e8c8683f4",
  version: "0.5.1",
  featureLevel: 8,
};

/** The last release whose links between agents and nodes have only revision 1. */
export const RELEASE_0_12: ReleasedCommit = {
  commit: "0f4655db4400d5f03fb35825f6aadca086555e31",
  version: "0.12.0",
  featureLevel: 15,
};

/** The last release whose links have revision 3. */
export const RELEASE_0_13: ReleasedCommit = {
  commit: "b4b2c1646de362e491e8f9bfe49c608b7d338700",
  version: "0.13.0",
  featureLevel: 16,
};

/** Rolling upgrades start from the last release of each feature level. An upgrade from an older one skips levels. */
export const UPGRADED_RELEASES: readonly ReleasedCommit[] = [
  { commit: "2a02a51201435c94a10eb27e55de747d94602e9a", version: "0.1.0", featureLevel: 4 },
  { commit: "b6e5281f4d2d74e8a37bdee35a193302d92d891a", version: "0.2.0", featureLevel: 5 },
  { commit: "a3e3d457b8252c50110e80e26e220e0fb12e141f", version: "0.3.0", featureLevel: 6 },
  { commit: "5aff1c2d2afb2dccee300be3507a2f3d62a413b6", version: "0.4.0", featureLevel: 7 },
  RELEASE_0_5,
  { commit: "064a038b3dc500d9a47e3b7530a409122890ccae", version: "0.6.0", featureLevel: 9 },
  { commit: "fd6d500bdef7caf784de1439901059008ef253b1", version: "0.7.3", featureLevel: 10 },
  { commit: "375d7029cb765658f2d4acf4013009bfa0d9a3a6", version: "0.8.0", featureLevel: 11 },
  { commit: "269f421131deaf53038bb8c138c62d1829a5e481", version: "0.9.0", featureLevel: 12 },
  { commit: "b2a201a4a6308c1323faae1a807e92abfe944e7f", version: "0.10.1", featureLevel: 13 },
  { commit: "76b174c93f0dc357c18fe875f9751b6ec5bc819c", version: "0.11.0", featureLevel: 14 },
  RELEASE_0_12,
  RELEASE_0_13,
];

/** The baseline of the cost benchmark. It may have the same feature level as this build. */
export const LAST_RELEASE = present(UPGRADED_RELEASES.at(-1), "there is an earlier release");

/** The rolling upgrades in CI start from this release, so that they raise the feature level. */
export const PREVIOUS_LEVEL_RELEASE = present(
  UPGRADED_RELEASES.findLast(({ featureLevel }) => featureLevel < FEATURE_LEVEL),
  "a release has a lower feature level",
);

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
