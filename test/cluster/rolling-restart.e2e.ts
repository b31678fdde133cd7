/** A rolling upgrade under load. A checkout without earlier releases upgrades to a copy of itself with one more feature. */
// runner: release
// runner: timed (a request may need only one retry)
// runner: online (installs the packages of an earlier release)
import {
  cpSync,
  existsSync,
  readFileSync,
  readdirSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { fileURLToPath, pathToFileURL } from "node:url";
import * as assert from "uvu/assert";
import { FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { LAST_RELEASE, unavailable } from "../upgrade/released-build.ts";
import {
  UPGRADE_GUARANTEE,
  upgradeUnderLoad,
  upgradeUnderLoadSuite,
} from "../upgrade/under-load.ts";

/** Creates a fake next release: a copy of this checkout with one more feature. */
function newerRelease(scratch: string): URL {
  const root = fileURLToPath(new URL("../../", import.meta.url));
  for (const name of ["src", "dist", "package.json"]) {
    if (existsSync(join(root, name)))
      cpSync(join(root, name), join(scratch, name), { recursive: true });
  }
  symlinkSync(join(root, "node_modules"), join(scratch, "node_modules"), "dir");
  const isBuilt = existsSync(join(scratch, "dist"));
  const programs = isBuilt ? readdirSync(join(scratch, "dist/cli")) : [];
  const paths = [
    join(scratch, "src/machine/feature-level.ts"),
    ...programs.map((name) => join(scratch, "dist/cli", name)),
  ].filter((path) => statSync(path).isFile());
  const changed = paths.filter((path) => {
    const source = readFileSync(path, "utf8");
    const newer = source.replace("FEATURES = {", `FEATURES = { newer: ${FEATURE_LEVEL + 1},`);
    if (newer !== source) writeFileSync(path, newer);
    return newer !== source;
  });
  assert.ok(changed.length >= (isBuilt ? 2 : 1), changed.join(", "));
  return pathToFileURL(join(scratch, "/"));
}

upgradeUnderLoadSuite(LAST_RELEASE);

if (unavailable(LAST_RELEASE.commit) !== null) {
  suite(
    "cluster/rolling-restart: without history",
    (test) => {
      test(`a rolling upgrade to a build with one more feature ${UPGRADE_GUARANTEE}`, async () => {
        await withTemporaryDirectory(async (scratch) =>
          upgradeUnderLoad(undefined, newerRelease(scratch)),
        );
      });
    },
    { timeoutMs: 240_000 },
  );
}
