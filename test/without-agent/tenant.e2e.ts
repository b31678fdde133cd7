/** Runs the Node.js recipes as the manual's example tenant. `libraries.e2e.ts` does so for the other languages. */
// runner: release
// runner: timed-light (holders must renew their leases in time)
import { suite } from "../support/suite.ts";
import { both, nodeClusterRecipe, nodeRecipes } from "./programs.ts";
import { runAsTenant } from "./tenant.ts";

suite(
  "without-agent/tenant",
  (test) => {
    test("the Node.js recipes work within the manual's tenant limits", async () => {
      await runAsTenant(both(nodeRecipes, nodeClusterRecipe));
    });
  },
  { timeoutMs: 120_000 },
);
