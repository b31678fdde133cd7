/** Runs all recipes of `docs/without-an-agent.md` while their node fails. */
// runner: release
// runner: timed (holders must renew their leases in time)
// runner: online
import { TOOLCHAINS } from "../sdk/projects.ts";
import { haproxyVariables, withHaproxy } from "../support/haproxy.ts";
import { suite } from "../support/suite.ts";
import { FAULTS, ROLES, survive, withTestbed, type Testbed } from "./node-faults.ts";
import { balancedRecipes, nodeRecipes, otherRecipes, type Programs } from "./programs.ts";
import { runAsTenant } from "./tenant.ts";

async function playAll(testbed: Testbed, programs: Programs): Promise<void> {
  for (const fault of FAULTS)
    for (const role of ROLES) await survive(testbed, programs, { fault, role, victim: 1 });
}

suite(
  "without-agent/libraries",
  (test) => {
    // All programs at once would compete with the nodes for the CPU.
    test("the Node.js and HAProxy recipes keep their locks and acquire new ones", async () => {
      await withTestbed(async (testbed) => {
        const { cluster, scratch, ports } = testbed;
        await withHaproxy(haproxyVariables(cluster), async (port) => {
          await playAll(testbed, {
            ...(await nodeRecipes(scratch, ports)),
            ...(await balancedRecipes(scratch, port)),
          });
        });
      });
    });

    test("the Python, Go and Java recipes keep their locks and acquire new ones", async () => {
      await withTestbed(async (testbed) => {
        await playAll(testbed, await otherRecipes(testbed.scratch, testbed.ports));
      });
    });

    test("the Python, Go and Java recipes work within the manual's tenant limits", async () => {
      await runAsTenant(otherRecipes);
    });
  },
  { timeoutMs: 1_200_000, needs: [...TOOLCHAINS, "haproxy"] },
);
