/** Runs the ioredis recipe for the Cluster port while hash slots move to new nodes. */
// runner: release
// runner: timed (six nodes under load must reply within the recipe's timeouts)
import { suite } from "../support/suite.ts";
import { surviveGrowth } from "./growth.ts";
import { nodeClusterRecipe } from "./programs.ts";

suite(
  "without-agent/growth",
  (test) => {
    test("ioredis follows its slots to new nodes, and loses no lock or reply", async () => {
      await surviveGrowth(nodeClusterRecipe);
    });
  },
  { timeoutMs: 180_000 },
);
