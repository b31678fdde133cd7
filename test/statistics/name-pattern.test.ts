/** The grouping of lock names into patterns. */
import fc from "fast-check";
import * as assert from "uvu/assert";
import { NAME_PATTERN_BYTES_MAX } from "../../src/base/limits.ts";
import { matchesGlob } from "../../src/machine/keyspace/glob.ts";
import { exampleOf, patternHash, patternOf } from "../../src/statistics/name-pattern.ts";
import { suite } from "../support/suite.ts";

const EXAMPLES = [
  ["order:7", "order:*"],
  ["order7", "order*"],
  ["user:12345:cart:9", "user:*:cart:*"],
  ["job:0f8fad5b-d9cb-469f-a165-70867728950e:run", "job:*:run"],
  ["job:ABCDEFAB-abcd-face-beef-abcdefabcdef", "job:*"],
  ["file/da39a3ee5e6b4b0d3255bfef95601890afd80709", "file/*"],
  ["file/deadbeef", "file/*"],
  ["token:01ARZ3NDEKTSV4RRFFQ69G5FAV", "token:*"],
  ["report:2027-01-04T17:20", "report:*:*"],
  ["host:10.0.0.1", "host:*"],
  ["{order:7}:pay", "{order:*}:pay"],
  ["s3:bucket:7", "s3:bucket:*"],
  ["app2:order:7", "app2:order:*"],
  ["job-lock:default:nightlyReport", "job-lock:default:nightlyReport"],
  ["syncS3Buckets", "syncS3Buckets"],
  ["job:exportV2Orders:7", "job:exportV2Orders:*"],
  ["link:aZ3kQp", "link:*"],
  ["feed:cafe", "feed:cafe"],
  ["b\xc3\xbccher:7", "b\xc3\xbccher:*"],
  ["a*b?[c]\\:7", "a\\*b\\?\\[c\\]\\\\:*"],
  ["", ""],
  ["7", "*"],
  [`report:${"x".repeat(500)}`, "report:*"],
] as const;

const name = fc
  .array(fc.constantFrom(..."ab z09-_.:*[\\\xff\0", "0f8fad5b", "order", "x".repeat(60)), {
    maxLength: 40,
  })
  .map((parts) => parts.join(""));

suite("statistics/name-pattern", (test) => {
  test("IDs become wildcards, and words stay", () => {
    assert.equal(
      EXAMPLES.map(([key]) => [key, patternOf(key)]),
      EXAMPLES,
    );
  });

  test("all UUIDs and hashes have one pattern", () => {
    const hash = fc.stringMatching(/^[0-9a-f]{8,40}$/);
    fc.assert(fc.property(fc.oneof(fc.uuid(), hash), (id) => patternOf(`k:${id}:x`) === "k:*:x"));
  });

  test("a pattern is short, and is a glob that matches its name", () => {
    fc.assert(
      fc.property(name, (key) => {
        const pattern = patternOf(key);
        const isShort = exampleOf(pattern, "*").length <= NAME_PATTERN_BYTES_MAX + 1;
        return isShort && matchesGlob(pattern, key);
      }),
      { numRuns: 500 },
    );
  });

  test("names have the same hash exactly if they have the same pattern", () => {
    const names = fc.sample(name, { numRuns: 2_000, seed: 1 });
    const distinct = (of: (key: string) => unknown) => new Set(names.map(of)).size;

    assert.is(distinct(patternHash), distinct(patternOf));
    assert.is(
      distinct((key) => `${patternHash(key)} ${patternOf(key)}`),
      distinct(patternOf),
    );
  });
});
