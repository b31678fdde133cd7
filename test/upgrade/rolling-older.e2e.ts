/** Rolling upgrades from the releases that `rolling.e2e.ts` omits. */
// runner: release
// runner: timed (needs both cores)
// runner: online (installs the packages of an earlier release)
import { RECENT_RELEASES, UPGRADED_RELEASES } from "./released-build.ts";
import { rollingUpgradeSuite } from "./rolling-upgrade.ts";

rollingUpgradeSuite(
  "upgrade/rolling-older",
  UPGRADED_RELEASES.filter((release) => !RECENT_RELEASES.includes(release)),
);
