/** Compares the output of the time histograms with that of prom-client. */
import fc from "fast-check";
import { Histogram, Registry } from "prom-client";
import * as assert from "uvu/assert";
import { TimeHistogram } from "../../src/http/time-histogram.ts";
import { suite } from "../support/suite.ts";

const about = { name: "seconds", help: "How long it took" } as const;
const bounds = [0.001, 0.25, 1];

/** Includes the exact bucket boundaries. */
const times = fc.oneof(fc.constantFrom(0, ...bounds), fc.integer({ min: 0, max: 2_000 }));

suite("http/time-histogram", (test) => {
  test("the output matches prom-client's for the same observations", async () => {
    await fc.assert(
      fc.asyncProperty(
        fc.array(fc.tuple(fc.constantFrom("get", "set"), times)),
        async (observed) => {
          const [own, other] = [new Registry(), new Registry()];
          const histogram = new TimeHistogram(own, { ...about, bounds, label: "command" });
          const oracle = new Histogram({
            ...{ ...about, buckets: bounds, labelNames: ["command"], registers: [other] },
          });
          for (const [command, time] of observed) {
            histogram.of(command).record(time);
            oracle.observe({ command }, time);
          }
          assert.is(await own.metrics(), await other.metrics());
        },
      ),
    );
  });

  test("without a label there is one row of buckets", async () => {
    const registry = new Registry();
    new TimeHistogram(registry, { ...about, bounds }).of().record(0.5);
    assert.match(await registry.metrics(), '\nseconds_bucket{le="1"} 1\n');
    assert.match(await registry.metrics(), "\nseconds_count 1\n");
  });
});
