/** A rolling upgrade from each of the last two feature levels, and rollbacks to the previous level and to the newest earlier release. */
// runner: timed (needs both cores)
// runner: online (installs the packages of an earlier release)
import { LAST_RELEASE, PREVIOUS_LEVEL_RELEASE, RECENT_RELEASES } from "./released-build.ts";
import { rollingUpgradeSuite } from "./rolling-upgrade.ts";

rollingUpgradeSuite("upgrade/rolling", RECENT_RELEASES, [
  ...new Set([PREVIOUS_LEVEL_RELEASE, LAST_RELEASE]),
]);
