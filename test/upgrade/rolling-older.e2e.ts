/** Rolling upgrades from the releases before the previous one. */
// runner: release
// runner: timed (needs both cores)
// runner: online (installs the packages of an earlier release)
import { UPGRADED_RELEASES } from "./released-build.ts";
import { rollingUpgradeSuite } from "./rolling-upgrade.ts";

rollingUpgradeSuite("upgrade/rolling-older", UPGRADED_RELEASES.slice(0, -1));
