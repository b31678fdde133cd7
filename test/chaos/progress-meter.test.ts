/** Tests that the meter detects a stalled group, even while other groups make progress. */
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { ProgressMeter } from "./progress-meter.ts";

suite("chaos/progress-meter", (test) => {
  test("the longest pause in a window is measured for each group", () => {
    let now = 0;
    const meter = new ProgressMeter(2, () => now);
    now = 100;
    const window = meter.open();
    now = 130;
    meter.progress(0);
    now = 150;
    meter.progress(1);
    now = 160;
    meter.progress(0);
    now = 200;
    meter.progress(1);
    now = 230;

    // Group 0's longest gap runs from 160 until now. Group 1 has two gaps of 50 ms, which end at 150 and 200.
    assert.equal(window("look"), { byGroup: [70, 50], longest: 70 });
    now = 300;
    assert.equal(window("close"), { byGroup: [140, 100], longest: 140 });
  });

  test("writes before the window opens do not affect its longest pause", () => {
    let now = 0;
    const meter = new ProgressMeter(1, () => now);
    meter.progress(0);
    now = 1_000;
    const window = meter.open();
    now = 1_005;
    meter.progress(0);

    assert.is(window("close").longest, 5);
    assert.equal(meter.acknowledged, [2]);
  });

  test("all() returns once every group has committed a write, or at its timeout", async () => {
    const meter = new ProgressMeter(2);
    const all = meter.all(5_000);
    meter.progress(0);
    meter.progress(1);

    assert.ok(await all);
    assert.not(await meter.all(10));
  });
});
