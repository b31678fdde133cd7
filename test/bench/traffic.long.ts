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
      const messages = (clients: string, kind: string): number =>
        rows.find((row) => row.nodes === 6 && row.clients === clients && row.kind === kind)
          ?.messages ?? 0;
      assert.is(Math.round(messages("none", "node reports")), 5);
      assert.is(messages("routing", "forwarded requests"), 0);
      assert.ok(Math.abs(messages("spread", "forwarded requests") - (4 * 5) / 6) < 0.2);
    });
  },
  { timeoutMs: 300_000 },
);
