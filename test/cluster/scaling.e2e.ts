/** Three nodes become six and three again, under unmodified lock libraries. */
// runner: release (too slow for CI)
// runner: timed (needs both cores)
import { suite } from "../support/suite.ts";
import { pythonLoad, redlockLoad } from "./library-loads.ts";
import { scaleOutAndIn } from "./scaling.ts";

suite(
  "cluster/scaling",
  (test) => {
    test("3 to 6 to 3 nodes, with crashes: no lock is granted twice or lost, and tokens increase", async () => {
      await scaleOutAndIn((cluster) => [
        redlockLoad("one address", [cluster.clientPort(2)]),
        redlockLoad(
          "three addresses",
          cluster.ids.map((id) => cluster.doorPort(id, "redlock")),
        ),
        pythonLoad(cluster.ids.map((id) => cluster.clientPort(id))),
      ]);
    });
  },
  { timeoutMs: 300_000, needs: "python3-redis" },
);
