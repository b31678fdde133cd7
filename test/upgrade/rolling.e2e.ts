/** Rolling upgrades from the last release of the previous feature level. */
// runner: timed (needs both cores)
// runner: online (installs the packages of an earlier release)
import { PREVIOUS_LEVEL_RELEASE } from "./released-build.ts";
import { rollingUpgradeSuite } from "./rolling-upgrade.ts";

rollingUpgradeSuite("upgrade/rolling", [PREVIOUS_LEVEL_RELEASE]);
