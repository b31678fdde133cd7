/** x86 and ARM give a computed NaN opposite signs, so no script may be able to tell a NaN from its negation. */
import * as assert from "uvu/assert";
import { suite } from "../../support/suite.ts";
import { newEngine, RecordingHost, shaOf } from "./script-fixture.ts";

const engine = newEngine();

/** Evaluates an expression of `n` for a NaN of each sign. */
async function results(expression: string): Promise<string[]> {
  const body = `local function f(n) return ${expression} end local n = 0/0 return {f(n), (f(-n))}`;
  const run = { sha: shaOf(body), body, keys: [], args: [], readOnly: false };
  return ((await engine).run(run, new RecordingHost()).reply as string[]).toSorted();
}

suite("script/nan-text", (test) => {
  for (const expression of [
    "n .. ''",
    "tostring(n)",
    "table.concat({n})",
    "string.rep(n, 1)",
    "string.format('%s', n)",
    "string.format('%g', n)",
    "string.gsub('x', 'x', n)",
    "select(2, pcall(assert, false, n)):sub(-4)",
  ]) {
    test(`${expression} hides the sign`, async () => {
      assert.equal(await results(expression), ["-nan", "-nan"]);
    });
  }
});
