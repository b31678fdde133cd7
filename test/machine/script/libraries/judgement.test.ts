/** Keys are judged by what requests do to them, or by what they contain. */
import * as assert from "uvu/assert";
import type { HoldCounts, Judgement } from "../../../../src/machine/script/libraries/judgement.ts";
import {
  judgeKey,
  judgeTraffic,
  SEEN,
} from "../../../../src/machine/script/libraries/judgement.ts";
import { Tally } from "../../../../src/statistics/tally.ts";
import { suite } from "../../../support/suite.ts";

const { conditional, tested, ownerChecked, written, incremented, decremented, read } = SEEN;

const TRAFFIC: readonly [string, number, Partial<HoldCounts>, Judgement["verdict"]][] = [
  ["SET NX and DEL", conditional, { released: 9 }, "lock"],
  ["a release, an overrun and a crash", conditional, { released: 1, late: 1, expired: 2 }, "lock"],
  ["a lock that ends by shortening", conditional, { shortened: 5, expired: 5 }, "lock"],
  ["a lock that is taken with WATCH", tested | read, { released: 4, refused: 2 }, "lock"],
  ["a leader from before the first request", ownerChecked, {}, "lock"],
  ["a leader that renews with EXPIRE", conditional, { renewals: 20, refused: 20 }, "lock"],
  ["a counting semaphore", tested | incremented | decremented, {}, "unsure"],
  ["a key that suppresses duplicates", conditional, { expired: 50, refused: 3 }, "unsure"],
  ["a cache with add and invalidation", conditional | read, { released: 4 }, "unsure"],
  [
    "a cache with racing fills",
    conditional | read | SEEN.filled,
    { released: 4, refused: 1 },
    "unsure",
  ],
  ["a code that is read with GETDEL", conditional | SEEN.consumed, { released: 4 }, "not-a-lock"],
  ["a cache with add", conditional | read, { expired: 4 }, "not-a-lock"],
  ["a session", written | read, { released: 4 }, "not-a-lock"],
  ["a one-time code", written | ownerChecked, { released: 4 }, "not-a-lock"],
  ["an idempotency key with a result", conditional | written, { broken: 9 }, "not-a-lock"],
  ["a fixed window", conditional | incremented, { expired: 4 }, "not-a-lock"],
  ["a sliding window", tested, { expired: 40 }, "not-a-lock"],
];

suite("machine/script/libraries/judgement", (test) => {
  for (const [title, seen, counts, verdict] of TRAFFIC) {
    test(`${title} has the verdict "${verdict}"`, () => {
      const evidence = { library: null, seen, counts: Object.assign(new Tally(), counts) };
      assert.is(judgeTraffic(evidence).verdict, verdict);
    });
  }

  test("a TTL alone is a faint doubt, and a random token a plain one", () => {
    const isFaint = (value: string): boolean =>
      judgeKey({ key: "a", type: "string", hasTtl: true, contents: [value] }).isFaint === true;
    const values = ["1", '{"id":1234567890123}', "0b7e2c1a-5d3f-4a8e-9c60-1f2e3d4c5b6a"];
    assert.equal(values.map(isFaint), [true, true, false]);
  });

  test("a stored key is a lock only if it shows its library", () => {
    const verdictOf = (key: string, type: string, hasTtl: boolean, content = "x"): string =>
      judgeKey({ key, type, hasTtl, contents: [content] }).verdict;
    assert.is(verdictOf("a", "hash", true, "0b7e2c1a-5d3f-4a8e-9c60-1f2e3d4c5b6a:41"), "lock");
    assert.is(verdictOf("redisson_lock_token:{a}", "string", false), "lock");
    assert.is(verdictOf("a", "string", true), "unsure");
    assert.is(verdictOf("report:lock", "string", false), "unsure");
    assert.is(verdictOf("blocked:7", "string", false), "not-a-lock");
    assert.is(verdictOf("a", "string", true, "x".repeat(300)), "not-a-lock");
    assert.is(verdictOf("bull:mail:7:lock", "string", true), "not-a-lock");
  });

  test("a name that may be a lock's is a doubt, even without a TTL or with a long value", () => {
    for (const [key, type, content] of [
      ["{exports}:timeout", "zset", "permit"],
      ["{exports}:time", "zset", "owner"],
      ["huey.results.shop", "hash", "a-task"],
      ["semaphore:exports", "list", "permit"],
      ["lock:report", "string", "x".repeat(300)],
    ] as const)
      assert.is(judgeKey({ key, type, hasTtl: false, contents: [content] }).verdict, "unsure", key);
    const setting = { key: "{shop}:timeout", type: "string", hasTtl: false, contents: ["30"] };
    assert.is(judgeKey(setting).verdict, "not-a-lock");
  });
});
