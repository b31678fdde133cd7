/** Runs both recipes for the Cluster port through every scene. */
// runner: release
// runner: timed (holders must renew their leases in time)
// runner: online
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { surviveGrowth } from "./growth.ts";
import { playLifecycle } from "./lifecycle.ts";
import { loseReplies } from "./lost-replies.ts";
import { FAULTS, ROLES, survive, withTestbed } from "./node-faults.ts";
import { both, goClusterRecipe, nodeClusterRecipe } from "./programs.ts";

const recipes = both(nodeClusterRecipe, goClusterRecipe);

suite(
  "without-agent/cluster-port",
  (test) => {
    for (const fault of FAULTS) {
      test(`holders keep their locks and acquisitions resume when a node is ${fault}`, async () => {
        await withTestbed(async (testbed) => {
          const programs = await recipes(testbed.scratch, testbed.ports);
          for (const role of ROLES) await survive(testbed, programs, { fault, role, victim: 1 });
        });
      });
    }

    test("the secure deployment's maintenance and faults disturb no lock", async () => {
      await playLifecycle(recipes);
    });

    test("the clients follow their slots to new nodes, also with redirects", async () => {
      await surviveGrowth(recipes, "--cluster-redirect", "yes");
    });

    test("lost replies and late requests have the documented effects", async () => {
      assert.equal(await loseReplies(recipes, "cluster-port"), {
        "redlock5-cluster": { acquire: "fails", unlock: "fails" },
        "redsync-cluster": { acquire: "succeeds", unlock: "succeeds" },
      });
    });
  },
  { timeoutMs: 600_000, needs: ["go", "haproxy", "openssl", "redis-cli"] },
);
