/** Checks that each planted bug still matches the source. This takes a second, while running them takes minutes. */
import { readFileSync } from "node:fs";
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { MUTANTS } from "./mutants.ts";

const source = new URL("../../src/", import.meta.url);

suite("sim/mutants", (test) => {
  test("each planted bug matches its source file exactly once, and changes it", () => {
    const edits = MUTANTS.flatMap((one) =>
      [one, ...(one.also ?? [])].map((edit) => ({ ...edit, title: one.title })),
    );
    for (const { title, file, find, replace } of edits) {
      const places = readFileSync(new URL(file, source), "utf8").split(find).length - 1;
      assert.is(places, 1, `${title}: the text is ${places} times in src/${file}`);
      assert.is.not(find, replace, title);
    }
  });

  test("the scenario test of each planted bug exists", () => {
    for (const { title, scenario } of MUTANTS) {
      if (scenario === undefined) continue;
      const tests = readFileSync(new URL(`../${scenario.file}`, import.meta.url), "utf8");
      assert.ok(tests.includes(scenario.title), `${title}: no such test in ${scenario.file}`);
    }
  });
});
