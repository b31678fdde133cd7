/** A rolling upgrade from the previous feature level, and rollbacks to that level and to the newest earlier release. */
// runner: timed (needs both cores)
// runner: online (installs the packages of an earlier release)
import { LAST_RELEASE, PREVIOUS_LEVEL_RELEASE } from "./released-build.ts";
import { rollingUpgradeSuite } from "./rolling-upgrade.ts";

rollingUpgradeSuite(
  "upgrade/rolling",
  [PREVIOUS_LEVEL_RELEASE],
  [...new Set([PREVIOUS_LEVEL_RELEASE, LAST_RELEASE])],
);
