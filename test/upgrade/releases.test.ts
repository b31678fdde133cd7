/** The package version tells an operator which feature level and directory format a build has. */
import { readFileSync } from "node:fs";
import * as assert from "uvu/assert";
import { present } from "../../src/base/assert.ts";
import { VERSION } from "../../src/config/version.ts";
import { FEATURE_LEVEL, LEAST_FEATURE_LEVEL } from "../../src/machine/feature-level.ts";
import { FOLDER_FORMAT } from "../../src/storage/format.ts";
import { suite } from "../support/suite.ts";
import { LAST_RELEASE } from "./released-build.ts";
import { RELEASES } from "./releases.ts";

const ADVICE = "raise the version in package.json and add a row to test/upgrade/releases.ts";

suite("upgrade/releases", (test) => {
  const current = present(RELEASES.at(-1), "there is a release");
  const previous = present(RELEASES.at(-2), "there is an earlier release");

  test("the package and its lockfile have the version of the newest release", () => {
    const lockfile = JSON.parse(
      readFileSync(new URL("../../package-lock.json", import.meta.url), "utf8"),
    ) as { version: string; packages: Record<string, { version: string }> };

    assert.is(VERSION, current.version, "add a row to test/upgrade/releases.ts");
    assert.equal([lockfile.version, lockfile.packages[""]?.version], [VERSION, VERSION]);
  });

  test("a higher feature level needs a new package version", () => {
    // The version is raised before the first feature of its level is added.
    assert.ok(FEATURE_LEVEL <= current.featureLevel, `feature level ${FEATURE_LEVEL}: ${ADVICE}`);
    assert.ok(FEATURE_LEVEL >= previous.featureLevel, "a released feature level was removed");
  });

  test("CI upgrades from the previous release, whose level is the lowest that peers may have", () => {
    assert.equal(
      [LAST_RELEASE.version, LAST_RELEASE.featureLevel, LEAST_FEATURE_LEVEL],
      [previous.version, previous.featureLevel, previous.featureLevel],
      "see the steps after a release in test/README.md",
    );
  });

  test("another directory format needs a new package version", () => {
    assert.is(FOLDER_FORMAT, current.directoryFormat, `format ${FOLDER_FORMAT}: ${ADVICE}`);
  });

  test("each release has a higher version, and raises the feature level by one at most", () => {
    for (const [index, later] of RELEASES.slice(1).entries()) {
      const earlier = present(RELEASES[index], "a later release has a predecessor");
      assert.is(later.version.localeCompare(earlier.version, "en", { numeric: true }), 1);
      assert.ok([0, 1].includes(later.featureLevel - earlier.featureLevel), later.version);
      assert.ok(later.directoryFormat >= earlier.directoryFormat, later.version);
    }
  });
});
