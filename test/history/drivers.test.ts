/** The version check of optional drivers. */
import * as assert from "uvu/assert";
import { explainMissing } from "../../src/history/drivers.ts";
import { suite } from "../support/suite.ts";

async function load(wanted: string): Promise<string> {
  return explainMissing(Promise.resolve("loaded"), "a database", wanted).catch(String);
}

suite("history/drivers", (test) => {
  test("a driver that is too old is rejected with the command that replaces it", async () => {
    for (const wanted of ["pg", "mongodb@5", "mongodb@6", "@electric-sql/pglite@0.6"]) {
      assert.is(await load(wanted), "loaded");
    }
    for (const wanted of ["mongodb@100", "@electric-sql/pglite@0.100"]) {
      assert.match(await load(wanted), `npm install --save-prod ${wanted}`);
    }
  });
});
