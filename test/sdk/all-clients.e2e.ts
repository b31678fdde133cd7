/** Runs the connection and deployment scenes of the conformance test with every client, and its slower failovers. */
// runner: release
// runner: timed-light (checks when leases are renewed and lost)
// runner: online
import { suite } from "../support/suite.ts";
import { connectionScenes } from "./connection-scenes.ts";
import { deploymentScenes } from "./deployment-scenes.ts";
import { slowFailoverScenes } from "./failover-scenes.ts";
import { TOOLCHAINS } from "./projects.ts";

suite(
  "sdk/all-clients",
  (test) => {
    connectionScenes(test, "all");
    deploymentScenes(test, "all");
    slowFailoverScenes(test);
  },
  { timeoutMs: 600_000, needs: [...TOOLCHAINS, "openssl", "redis-cli", "setpriv"] },
);
