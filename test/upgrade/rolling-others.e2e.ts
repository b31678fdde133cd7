/** Rolling upgrades from the releases that CI omits. */
// runner: release
// runner: timed (needs both cores)
// runner: online (installs the packages of an earlier release)
import { LAST_RELEASE, PREVIOUS_LEVEL_RELEASE, UPGRADED_RELEASES } from "./released-build.ts";
import { rollingUpgradeSuite } from "./rolling-upgrade.ts";
import { upgradeUnderLoadSuite } from "./under-load.ts";

rollingUpgradeSuite(
  "upgrade/rolling-others",
  UPGRADED_RELEASES.filter((release) => release !== PREVIOUS_LEVEL_RELEASE),
);

if (LAST_RELEASE !== PREVIOUS_LEVEL_RELEASE) upgradeUnderLoadSuite(LAST_RELEASE);
