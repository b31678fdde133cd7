/** Runs short forms of the follower benchmarks. */
// runner: release
// runner: online (Go downloads the clients)
// runner: timed (unfinished pairs fail after five seconds)
import * as assert from "uvu/assert";
import { measureFollowerReads, measureFollowerWrites } from "../../bench/followers/followers.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";

const CASES = [
  ["follower-reads", measureFollowerReads, 20],
  ["follower-writes", measureFollowerWrites, 1],
] as const;

suite(
  "bench/followers",
  (test) => {
    for (const [name, measure, roundTripMs] of CASES) {
      test(`no request of ${name} bypasses the delayed links`, async () => {
        const results = await withTemporaryDirectory((directory) =>
          measure({ directory, rounds: 1, short: true, progress: () => undefined }),
        );
        const times = results.filter(({ measurement }) => measurement.endsWith(", ms"));
        assert.ok(times.length > 0);
        for (const { value } of times) assert.ok(value.min >= roundTripMs, JSON.stringify(times));
      });
    }
  },
  { timeoutMs: 300_000, needs: ["go", "cc"] },
);
