/** Runs the ioredis connection of `docs/failover.md` where a resend would do harm. */
import * as assert from "uvu/assert";
import { output } from "../languages/projects.ts";
import { suite } from "../support/suite.ts";
import { withTestbed, type Testbed } from "./node-faults.ts";
import { surviveOutage } from "./outage.ts";
import { both, linkPackages, nodeClusterRecipe, nodeRecipes, project } from "./programs.ts";

/** Returns the output of a script, with a line for each reconnection. */
async function run(
  { scratch, ports }: Testbed,
  script: string,
  file = "connection.mjs",
): Promise<string> {
  const cwd = project(scratch, ports, [file]);
  linkPackages(cwd, "redlock5");
  const source = `import { redis } from "./${file}";
    await redis.del("counter");
    redis.on("reconnecting", () => console.log("reconnecting"));
    ${script}
    redis.disconnect();`;
  return output({ command: process.execPath, args: ["--input-type=module", "-e", source], cwd });
}

suite(
  "recipes/connection",
  (test) => {
    test("neither a busy client nor PUBSUB with a node down causes a resend", async () => {
      await withTestbed(async (testbed) => {
        const busy = `setImmediate(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 2500));
          console.log(await redis.incr("counter"));`;
        assert.is(await run(testbed, busy), "1\n");
        assert.is(await run(testbed, busy, "cluster.mjs"), "1\n");

        await testbed.cluster.node(3).kill();
        const count = `await redis.pubsub("NUMSUB", "a").catch(({ message }) => console.log(message));`;
        assert.match(await run(testbed, count), /^TRYAGAIN .*\n$/);
      });
    });

    test("a long outage leaves no lock taken, and no old acquisition is delivered", async () => {
      await surviveOutage(both(nodeRecipes, nodeClusterRecipe));
    });
  },
  { timeoutMs: 120_000 },
);
