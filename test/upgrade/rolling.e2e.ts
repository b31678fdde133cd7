/** Rolling upgrades from the previous release, and from the previous feature level. */
// runner: timed (needs both cores)
// runner: online (installs the packages of an earlier release)
import { RECENT_RELEASES } from "./released-build.ts";
import { rollingUpgradeSuite } from "./rolling-upgrade.ts";

rollingUpgradeSuite("upgrade/rolling", RECENT_RELEASES);
