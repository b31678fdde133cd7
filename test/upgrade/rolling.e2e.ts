/** Rolling upgrades from the previous release. */
// runner: timed (needs both cores)
// runner: online (installs the packages of an earlier release)
import { LAST_RELEASE } from "./released-build.ts";
import { rollingUpgradeSuite } from "./rolling-upgrade.ts";

rollingUpgradeSuite("upgrade/rolling", [LAST_RELEASE]);
