/** The build needs no POSIX shell, and its transformation keeps a program's behaviour and line numbers. */
import { readFileSync } from "node:fs";
import * as assert from "uvu/assert";
import { inFunctionScope } from "../../.build/function-scope.ts";
import { suite } from "../support/suite.ts";

async function exportsOf(text: string): Promise<object> {
  return { ...((await import(`data:text/javascript,${encodeURIComponent(text)}`)) as object) };
}

async function assertEquivalent(before: string, after: string): Promise<void> {
  assert.is.not(after, before);
  assert.equal(await exportsOf(after), await exportsOf(before));
  assert.is(after.split("\n").length, before.split("\n").length);
}

suite("tidy/build", (test) => {
  test("the scripts that build and install a package use only syntax that cmd.exe also has", () => {
    const manifest = readFileSync(new URL("../../package.json", import.meta.url), "utf8");
    const { scripts } = JSON.parse(manifest) as { scripts: Record<string, string> };
    for (const [name, script] of Object.entries(scripts)) {
      if (!/^(build|pack|pre)/.test(name)) continue;
      for (const command of script.replaceAll(/"[^"$%`]*"/g, "text").split(/ && | \|\| /)) {
        assert.match(command, /^(node|npm) [\w ./:-]+$/, `${name}: ${command}`);
      }
    }
  });

  test("a chunk keeps its imports, exports and hoisted functions", async () => {
    const text = `import {
        basename as name,
        sep
      } from "node:path";
      var first = later();
      import os from "node:os";
      import * as util from "node:util";
      function later() { return util.format("%s%s", name("a/b"), os.EOL); }
      export {
        first,
        first as second,
        sep
      };`;

    await assertEquivalent(text, inFunctionScope("a.js", text));
  });
});
