/** The last hour of activity: how the reports of nodes are combined, and how long points are kept. */
import * as assert from "uvu/assert";
import type { Buckets } from "../../src/base/histogram.ts";
import { Histogram, LATENCY_BUCKETS, LOCK_BUCKETS } from "../../src/base/histogram.ts";
import type { NodeActivity } from "../../src/cluster/status/activity.ts";
import { Trends } from "../../src/http/trends.ts";
import { fakeServer } from "../commands/fakes.ts";
import { suite } from "../support/suite.ts";

function histogramOf(buckets: Buckets, ...all: number[]): Histogram {
  const histogram = new Histogram(buckets);
  for (const ms of all) histogram.record(ms);
  return histogram;
}

const waits = (...all: number[]): number[] => histogramOf(LOCK_BUCKETS, ...all).counts;

const IDLE: NodeActivity = {
  boot: 1,
  atMs: 0,
  commands: 0,
  errors: 0,
  connections: 1,
  topErrors: [],
  stateBytes: 0,
  acquireTimes: [],
  waits: [],
};

/** Each list has the reports of one node, before and after an interval. */
function pointOf(...nodes: Partial<NodeActivity>[][]): Trends["cluster"][number] | undefined {
  const activity = (): Map<number, NodeActivity> =>
    new Map(nodes.map((reports, id) => [id, { ...IDLE, ...reports.shift() }]));
  const trends = new Trends({ server: fakeServer(), activity });
  trends.record(1);
  return trends.cluster[0];
}

suite("http/trends", (test) => {
  test("a quantile is within 20% of the true duration", () => {
    for (let ms = 0.5; ms < 10_000_000; ms *= 1.07) {
      const ratio = (histogramOf(LATENCY_BUCKETS, 0, ms, Infinity).quantileMs(0.5) ?? 0) / ms;
      assert.ok(ratio > 0.8 && ratio < 1.2, `${ms} ms`);
    }
    assert.is(histogramOf(LATENCY_BUCKETS).quantileMs(0.99), null);
  });

  test("rates are added by each node's own clock, and quantiles cover only the interval", () => {
    const point = pointOf(
      [{ waits: waits(60_000) }, { atMs: 5_000, commands: 50, waits: waits(60_000, 10, 10) }],
      [
        { atMs: 90_000, commands: 7 },
        { atMs: 94_000, commands: 407, waits: waits(900) },
      ],
    );
    assert.equal(
      [point?.commandsPerSecond, point?.connections, point?.waitP50Ms, point?.waitP99Ms],
      [110, 2, 11, 960],
    );
  });

  test("a silent or restarted node is left out, and a reset counter gives no negative rate", () => {
    const point = pointOf(
      [{}, {}],
      [{}, { boot: 2, atMs: 1, commands: 9 }],
      [{ commands: 1_000 }, { atMs: 5_000, commands: 10 }],
    );
    assert.equal([point?.nodes, point?.commandsPerSecond], [1, 2]);
  });

  test("trend points are kept in time order for an hour, and a recreated tenant does not inherit them", () => {
    const record = new Map([
      ["id", "1"],
      ["database", "40"],
    ]);
    const server = fakeServer({
      tenants: { ...fakeServer().tenants, records: () => [["orders", record]] },
    });
    const trends = new Trends({ server, activity: () => new Map() });
    for (let step = 1; step <= 1_000; step += 1) trends.record(5_000 * step);
    assert.equal([trends.cluster.length, trends.ofTenant(record).length], [720, 720]);
    record.set("id", "2");
    trends.record(4_992_000);
    assert.is(trends.ofTenant(record).length, 1);
    assert.equal(
      trends.cluster.slice(-2).map(({ timeMs }) => timeMs),
      [4_990_000, 4_992_000],
    );
  });
});
