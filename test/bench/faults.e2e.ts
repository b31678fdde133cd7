/** Runs the short forms of the fault and soak benchmarks, and checks that the faults take effect. */
// runner: release
// runner: online (Go downloads etcd)
// runner: timed (the faults are noticed through timeouts)
import * as assert from "uvu/assert";
import { faultsTable, measureFaults } from "../../bench/faults/faults.ts";
import { measureSoak, soakTable } from "../../bench/soak/soak.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const SHORT = { short: true, progress: () => undefined };

suite(
  "bench/faults",
  (test) => {
    test("a slow disk and a crash reach both systems", () =>
      withTemporaryDirectory(async (directory) => {
        const faults = ["crash-with-slow-follower"];
        const rows = await measureFaults({ ...SHORT, directory, faults });
        assert.equal(
          rows.map(({ system, gapMs }) => [system, gapMs > 1_200]),
          [
            ["Paxlock", true],
            ["etcd", true],
          ],
          faultsTable(rows),
        );
      }));

    test("the soak sends valid requests, and measures the heap of each node", () =>
      withTemporaryDirectory(async (directory) => {
        const rows = await measureSoak({ ...SHORT, directory });
        const light = rows.at(-1);
        assert.ok(light && light.pairsPerSecond > 0 && light.errors === 0, soakTable(rows));
        assert.is(light.heapBytes.filter((bytes) => bytes > 1e6).length, 3);
      }));
  },
  { timeoutMs: 600_000, needs: ["go", "cc", "prlimit"] },
);
