/** Runs the Python, Go and Java recipes through the life of the secure deployment. */
// runner: release
// runner: timed (measures recovery times under load)
// runner: online
import { TOOLCHAINS } from "../languages/projects.ts";
import { suite } from "../support/suite.ts";
import { playLifecycle } from "./lifecycle.ts";
import { otherRecipes } from "./programs.ts";

suite(
  "recipes/lifecycle-others",
  (test) => {
    test("maintenance disturbs no lock, and a kill and a freeze have only the documented effects", async () => {
      await playLifecycle(otherRecipes);
    });
  },
  { timeoutMs: 1_200_000, needs: [...TOOLCHAINS, "haproxy", "openssl", "redis-cli"] },
);
