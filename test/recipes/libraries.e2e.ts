/** Runs all recipes of `docs/failover.md` while their node fails, and prints its table. `REWRITE=1` also stores the table. */
// runner: release
// runner: timed (measures recovery times)
// runner: online
import * as assert from "uvu/assert";
import { TOOLCHAINS } from "../languages/projects.ts";
import { haproxyVariables, withHaproxy } from "../support/haproxy.ts";
import { suite } from "../support/suite.ts";
import { loseReplies } from "./lost-replies.ts";
import {
  FAULTS,
  ROLES,
  survive,
  TARGET_MS,
  withTestbed,
  type Fault,
  type Testbed,
} from "./node-faults.ts";
import { surviveOutage } from "./outage.ts";
import { balancedRecipes, nodeRecipes, otherRecipes, type Programs } from "./programs.ts";
import { report, type Result } from "./recovery-table.ts";
import { runAsTenant } from "./tenant.ts";

/** Two health checks must fail, and a node that is cut off stays ready for as long as a failover may take. */
const HAPROXY_MS = 6_000;

async function playAll(testbed: Testbed, programs: Programs): Promise<void> {
  const results: (Result & { readonly fault: Fault })[] = [];
  for (const fault of FAULTS) {
    for (const role of ROLES) {
      const recoveries = await survive(testbed, programs, { fault, role, victim: 1 });
      results.push(...recoveries.map((recovery) => ({ ...recovery, fault })));
    }
  }
  report(results);
  const late = results.filter(
    ({ recipe, fault, waitMs }) =>
      waitMs > (recipe.startsWith("HAProxy") ? HAPROXY_MS : TARGET_MS[fault]),
  );
  assert.equal(late, []);
}

suite(
  "recipes/libraries",
  (test) => {
    // All programs at once would compete with the nodes for the CPU.
    test("the Node.js and HAProxy recipes keep their locks and recover in time", async () => {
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

    test("the Python, Go and Java recipes keep their locks and recover in time", async () => {
      await withTestbed(async (testbed) => {
        await playAll(testbed, await otherRecipes(testbed.scratch, testbed.ports));
      });
    });

    test("the Python, Go and Java recipes work within the manual's tenant limits", async () => {
      await runAsTenant(otherRecipes);
    });

    test("a long outage leaves no lock taken", async () => {
      await surviveOutage(otherRecipes);
    });

    test("lost replies and late requests have the documented effects", async () => {
      assert.equal(await loseReplies(otherRecipes), {
        "redis-py": { acquire: "waits for its own lease", unlock: "fails" },
        redsync: { acquire: "succeeds", unlock: "succeeds" },
        Redisson: { acquire: "succeeds", unlock: "succeeds" },
        Spring: { acquire: "succeeds", unlock: "succeeds" },
        ShedLock: { acquire: "fails", unlock: "succeeds" },
      });
    });
  },
  { timeoutMs: 1_200_000, needs: [...TOOLCHAINS, "haproxy"] },
);
