/** Compares the traffic benchmark with counts that follow from the protocol. */
// runner: release
import * as assert from "uvu/assert";
import { measureTraffic } from "../../bench/traffic/traffic.ts";
import { suite } from "../support/suite.ts";

suite(
  "bench/traffic",
  (test) => {
    test("six nodes report to five peers, and forward five sixths of spread requests", () => {
      const rows = measureTraffic({ short: true, progress: () => undefined });
      const items = (clients: string, kind: string): number =>
        rows.find((row) => row.nodes === 6 && row.clients === clients && row.kind === kind)
          ?.items ?? 0;
      assert.is(Math.round(items("none", "node reports")), 5);
      assert.is(items("routing", "forwarded requests"), 0);
      // A forwarded pair has two requests and two replies. The margin is three standard deviations of the choice of nodes.
      const forwarded = items("spread", "forwarded requests");
      assert.ok(
        Math.abs(forwarded - (4 * 5) / 6) < 0.105,
        `${forwarded} requests and replies per pair`,
      );
    });
  },
  { timeoutMs: 300_000 },
);
