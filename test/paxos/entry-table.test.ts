/** Compares the table of log entries with a plain map. */
import * as assert from "uvu/assert";
import { Prng } from "../../src/base/prng.ts";
import { EntryTable } from "../../src/paxos/entry-table.ts";
import { suite } from "../support/suite.ts";

suite("paxos/entry-table", (test) => {
  test("entries are found after any order of additions and cuts, also beyond 32 bits", () => {
    const random = new Prng("entry-table");
    let cut = 2 ** 32 - 500;
    const table = new EntryTable<{ index: number }>(cut);
    const model = new Map<number, { index: number }>();
    for (let step = 1; step <= 3_000; step += 1) {
      const index = cut + random.between(-2, 12);
      if (step % 15 === 0) {
        table.cutThrough(index);
        for (; cut < index; cut += 1) model.delete(cut + 1);
      } else if (index > cut && !model.has(index)) {
        const entry = { index };
        table.add(entry);
        model.set(index, entry);
      }
      for (let at = cut - 2; at < cut + 15; at += 1) assert.is(table.get(at), model.get(at));
      const later = [...model.values()].filter((entry) => entry.index > index);
      assert.equal(new Set(table.after(index)), new Set(later));
    }
  });
});
