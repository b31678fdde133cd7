/** Sampling of a leader's requests. */
import * as assert from "uvu/assert";
import { keySlot } from "../../../src/base/slots/key-slots.ts";
import { sum } from "../../../src/cluster/balance/cluster-state.ts";
import { DEFAULT_TIMINGS } from "../../../src/group/timings.ts";
import type { Operation } from "../../../src/machine/operation.ts";
import { LoadMeter } from "../../../src/replica/load-meter.ts";
import { isSplittable } from "../../../src/router/split.ts";
import { get } from "../../replica/world.ts";
import { suite } from "../../support/suite.ts";

function rename(from: string, to: string): Operation {
  return { kind: "rename", db: 0, key: from, newKey: to, onlyIfNone: false };
}

/** Runs a meter for ten seconds, with one batch per 10 ms. */
function measure(batch: (index: number) => readonly Operation[]) {
  let nowMs = 0;
  let readings = 0;
  const monotonicMs = (): number => {
    readings += 1;
    return nowMs;
  };
  const clock = { monotonicMs, boottimeMs: () => 0, awakeSinceMs: () => 0, wallMs: () => 0 };
  const meter = new LoadMeter(
    { clock, timings: DEFAULT_TIMINGS },
    (one) => !isSplittable(one, { body: () => null }),
  );
  meter.countAll(batch(0));
  assert.is(readings, 0, "nothing is sampled before the first report");
  meter.report(1, 0);
  for (let index = 0; index < 1_000; index += 1) {
    nowMs += 10;
    meter.countAll(batch(index));
  }
  return { meter, report: meter.report(1, 30_000), readings };
}

suite("load meter", (test) => {
  test("a million requests are estimated from about a thousand samples", () => {
    const batch = Array.from({ length: 1_000 }, (_, at) => get(at % 4 === 0 ? "hot" : `k${at}`));
    const { report, readings } = measure(() => batch);

    assert.is(report.measuredMs, 10_000);
    assert.ok(Math.abs(sum(report.requests.values()) / 1e6 - 1) < 0.03);
    assert.ok(Math.abs((report.requests.get(keySlot(0, "hot")) ?? 0) / 250_000 - 1) < 0.2);
    assert.ok(readings < 2_000, `${readings} samples`);
  });

  test("a new term starts without samples", () => {
    const { measuredMs, requests } = measure(() => [get("a")]).meter.report(2, 30_000);
    assert.equal([measuredMs, requests.size], [0, 0]);
  });

  test("[B2] fixed key pairs link their slots, random pairs mark the namespace as indivisible, and MGET does neither", () => {
    const fixed = measure((index) => [rename(`a${index % 50}`, `b${index % 50}`)]).report;
    assert.equal([fixed.links.length, fixed.tangled], [50, []]);

    assert.equal(measure((index) => [rename(`a${index}`, `b${index}`)]).report.tangled, [0]);

    const { report } = measure((index) => [{ kind: "mget", db: 0, keys: [`a${index}`, "b"] }]);
    assert.equal([report.links, report.tangled], [[], []]);
  });
});
