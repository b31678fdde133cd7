/** The number that selects planted bugs is repeatable, with git and without. */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { checkoutNumber, commitId } from "./checkout.ts";
import { suite } from "./suite.ts";
import { withTemporaryDirectory } from "./temporary-directory.ts";

suite("support/checkout", (test) => {
  test("without git, checkoutNumber() depends only on the source files", async () => {
    await withTemporaryDirectory(async (scratch) => {
      const numberOf = (name: string, source: string): number => {
        mkdirSync(join(scratch, name, "src/base"), { recursive: true });
        writeFileSync(join(scratch, name, "src/base/a.ts"), source);
        return checkoutNumber(join(scratch, name));
      };

      assert.is(numberOf("one", "1"), numberOf("copy", "1"));
      assert.is.not(numberOf("one", "1"), numberOf("changed", "2"));
      assert.is(commitId(join(scratch, "one"), "HEAD"), null);
    });
  });
});
