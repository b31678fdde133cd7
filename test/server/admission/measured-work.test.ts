/** How the fair queue measures the work of commands. */
import * as assert from "uvu/assert";
import { MeasuredWork } from "../../../src/server/admission/measured-work.ts";
import { suite } from "../../support/suite.ts";

/** Returns the measured work after runs that took these times. */
function after(kind: string, steps: number, timesMs: readonly number[]): number {
  const measured = new MeasuredWork();
  for (const ms of timesMs) measured.record(0, kind, steps, ms);
  return measured.of(0, kind);
}

suite("server/measured work", (test) => {
  test("a single slow run of a script or command does not count", () => {
    assert.is(after("script", 200_000, [900, 1, 900, 1]), 1);
    assert.is(after("get", 0, [900]), 0);
  });

  test("a script that always takes longer than its steps suggest is measured in time", () => {
    assert.ok(after("script", 200_000, Array(20).fill(50)) > 20);
  });

  test("a cheap script that runs once is known, but never reported", () => {
    const measured = new MeasuredWork();
    measured.record(0, "script", 100_000, 1);
    assert.equal([measured.has(0, "script"), measured.report()], [true, []]);
  });

  test("the first slow scan counts", () => {
    assert.is(after("scan", 0, [400]), 400);
  });
});
