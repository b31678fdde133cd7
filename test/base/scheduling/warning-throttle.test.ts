/** The interval between repeated warnings. */
import * as assert from "uvu/assert";
import { WarningThrottle } from "../../../src/base/scheduling/warning-throttle.ts";
import { suite } from "../../support/suite.ts";

suite("base/warning-throttle", (test) => {
  test("a warning is allowed at once, and again a minute after it was last allowed", () => {
    const throttle = new WarningThrottle();
    const timesMs = [0, 0, 59_999, 60_000, 119_999, 150_000, 180_000];
    const allowed = timesMs.filter((nowMs) => throttle.allows(nowMs));
    assert.equal(allowed, [0, 60_000, 150_000]);
  });
});
