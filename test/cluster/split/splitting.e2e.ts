/** Three nodes become six and then two clusters, under unmodified lock libraries. */
// runner: timed (needs both cores)
import { suite } from "../../support/suite.ts";
import { pythonLoad, redlockLoad } from "../library-loads.ts";
import { scaleOutAndSplit } from "./splitting.ts";

suite(
  "cluster/splitting",
  (test) => {
    test("3 to 6 nodes and a split, with crashes: no lock is granted twice or lost, and tokens increase", async () => {
      await scaleOutAndSplit((cluster, { nodes, stableNode, login }) => {
        const redlockPorts = nodes.map((id) => cluster.doorPort(id, "redlock"));
        return [
          redlockLoad("one address", [cluster.clientPort(stableNode)], login),
          pythonLoad(
            nodes.map((id) => cluster.clientPort(id)),
            login,
          ),
          ...(login === undefined ? [redlockLoad("three addresses", redlockPorts)] : []),
        ];
      });
    });
  },
  { timeoutMs: 300_000, needs: "python3-redis" },
);
