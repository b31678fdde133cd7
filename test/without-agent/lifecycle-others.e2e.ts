/** Runs the Python, Go and Java libraries through the life of the secure deployment, behind its agent. */
// runner: release
// runner: timed (nodes under load must reply within the libraries' timeouts)
// runner: online
import { TOOLCHAINS } from "../sdk/projects.ts";
import { suite } from "../support/suite.ts";
import { playLifecycle } from "./lifecycle.ts";
import { otherRecipes } from "./programs.ts";

suite(
  "without-agent/lifecycle-others",
  (test) => {
    test("maintenance disturbs no lock, and a kill and a freeze have only the documented effects", async () => {
      await playLifecycle(otherRecipes, { hasAgent: true });
    });
  },
  { timeoutMs: 1_200_000, needs: [...TOOLCHAINS, "haproxy", "openssl", "redis-cli"] },
);
