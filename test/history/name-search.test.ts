/** A search for names must not depend on the names that the user may not read. */
import * as assert from "uvu/assert";
import { findLocks } from "../../src/history/name-search.ts";
import type { StoredName } from "../../src/history/postgres/reader.ts";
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
});
