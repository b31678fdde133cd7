/** A search for names must not depend on the names that the user may not read. */
import * as assert from "uvu/assert";
import { findLocks } from "../../src/history/name-search.ts";
import type { NameQuery, StoredName } from "../../src/history/postgres/reader.ts";
import type { Asked } from "../../src/history/searches.ts";
import { suite } from "../support/suite.ts";

/** One comparison with this class uses up the budget of a search. */
const COSTLY_GLOB = `secret:[${"x".repeat(3_000_000)}]*`;

async function isComplete(mayRead: boolean): Promise<boolean> {
  const reader = {
    names: async () => Promise.resolve({ names: [{ key: "secret:a", tenant: "" }] }),
    newestEvents: async (_: unknown, names: readonly StoredName[]) =>
      Promise.resolve(names.map((name) => ({ ...name, db: 0, timeMs: 1 }))),
  };
  const question = { search: COSTLY_GLOB, count: 10, mayRead: () => mayRead };
  return (await findLocks({ reader, period: {}, question } as unknown as Asked)).isComplete;
}

suite("history: searches for names", (test) => {
  test("only readable names use up the budget of a glob, so its warning reveals no other name", async () => {
    assert.equal([await isComplete(true), await isComplete(false)], [false, true]);
  });

  test("only an administrator's warning shows which prefix has more names than a search reads", async () => {
    const crowd = { key: "secret:a", tenant: "other" };
    const reader = {
      names: async ({ prefix }: NameQuery) =>
        Promise.resolve({ names: [], next: crowd.key.startsWith(prefix) ? crowd : undefined }),
      newestEvents: async () => Promise.resolve([]),
    };
    for (const [mayReadAdmin, readsAll, expected] of [
      [true, true, [false, true]],
      [true, false, [false, false]],
      [false, true, [false, false]],
    ] as const) {
      const answers = ["s*", "t*"].map(async (search) => {
        const question = { search, count: 10, mayReadAdmin, mayRead: () => readsAll };
        return (await findLocks({ reader, period: {}, question } as unknown as Asked)).isComplete;
      });
      assert.equal(await Promise.all(answers), expected);
    }
  });
});
