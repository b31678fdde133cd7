/** The search for locks among the keys that an import does not select. */
import * as assert from "uvu/assert";
import type { Redis } from "../../../src/cli/import/redis.ts";
import { Unselected } from "../../../src/cli/import/unselected.ts";
import { suite } from "../../support/suite.ts";

/** Every key is a short string without a TTL. */
const redis = {
  call: async (command: string) => ({ PTTL: -1, TYPE: "string" })[command] ?? "1",
} as unknown as Redis;

suite("cli/import/unselected", (test) => {
  test("data with thousands of prefixes does not hide a lock", async () => {
    const nameOf = (index: number): string =>
      String(index).replaceAll(/\d/g, (digit) => "pqrstuvwxy".charAt(Number(digit)));
    const unselected = new Unselected([]);
    const data = Array.from({ length: 2_500 }, (_, index) => `user:${nameOf(index)}:name`);

    await unselected.examine(redis, 0, [...data, "redisson_lock_token:{order:7}"]);

    assert.equal(
      unselected.doubts.map(({ pattern }) => pattern),
      ["order:*"],
    );
  });
});
