/** The coarse style of durations. `cli/locks/locks-text.test.ts` covers the fine style. */
import * as assert from "uvu/assert";
import { formatDuration } from "../../src/base/format-duration.ts";
import { suite } from "../support/suite.ts";

suite("base/format-duration", (test) => {
  test("a coarse duration is rounded down to a single unit", () => {
    const texts = {
      "999 ms": 999,
      "9.9 s": 9_999,
      "119 s": 119_999,
      "2 min": 120_000,
      "119 min": 7_199_999,
      "47 h": 172_799_999,
      "2 days": 172_800_000,
      "3,650 days": 3_650 * 86_400_000,
    };
    for (const [text, ms] of Object.entries(texts)) assert.is(formatDuration(ms, "coarse"), text);
  });
});
