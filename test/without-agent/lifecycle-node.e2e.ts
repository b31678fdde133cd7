/** Runs the Node.js and HAProxy recipes through the life of the secure deployment. */
// runner: release (too slow for CI)
// runner: timed (nodes under load must reply within the recipes' timeouts)
import { suite } from "../support/suite.ts";
import { playLifecycle } from "./lifecycle.ts";
import { both, nodeClusterRecipe, nodeRecipes } from "./programs.ts";

suite(
  "without-agent/lifecycle-node",
  (test) => {
    test("maintenance disturbs no lock, and a kill and a freeze have only the documented effects", async () => {
      await playLifecycle(both(nodeRecipes, nodeClusterRecipe), { isBalanced: true });
    });
  },
  { timeoutMs: 600_000, needs: ["haproxy", "openssl", "redis-cli"] },
);
