/** Checks all project files against `source-rules.ts`, and that each rule detects its own examples. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { projectFiles } from "./project-files.ts";
import {
  bannedWords,
  offences,
  repeatedErrorTexts,
  sourceRules,
  type SourceFile,
} from "./source-rules.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));

const paths = projectFiles(root).filter(
  (path) => path !== "package-lock.json" && !path.startsWith("test/support/fixtures/"),
);

function files(): SourceFile[] {
  return paths.map((path) => ({ path, text: readFileSync(join(root, path), "utf8") }));
}

suite("tidy/source", (test) => {
  test("the file list includes src and test, but not node_modules", () => {
    assert.ok(paths.includes("src/base/assert.ts"));
    assert.ok(paths.includes("test/tidy/source.test.ts"));
    assert.not(paths.some((path) => path.includes("node_modules/")));
  });

  test("the file list omits what git ignores, at any depth", () =>
    withTemporaryDirectory((directory) => {
      mkdirSync(join(directory, "docs/trial"), { recursive: true });
      writeFileSync(join(directory, ".gitignore"), "trial/\n/*.tgz\n");
      for (const path of ["a.tgz", "docs/a.tgz", "docs/trial/log"])
        writeFileSync(join(directory, path), "");

      assert.equal(projectFiles(directory), [".gitignore", "docs/a.tgz"]);
    }));

  test("no file names the folder of this checkout", () => {
    const named = files().filter(({ text }) => text.includes(root));

    assert.equal(
      named.map(({ path }) => path),
      [],
    );
  });

  for (const rule of sourceRules) {
    test(rule.name, () => {
      assert.equal(offences(files(), [rule]), []);
    });

    test(`[planted] ${rule.name}`, () => {
      assert.ok(rule.offends.length > 0);
      assert.ok(rule.passes.length > 0);
      for (const file of rule.offends) {
        assert.is(offences([file], [rule]).length, 1, `not found: ${file.path} ${file.text}`);
      }
      assert.equal(offences(rule.passes, [rule]), []);
    });
  }

  test("a style violation is reported with its file, line, suggested replacement and rule", () => {
    const planted = { path: "src/base/a.ts", text: "/** Text. */\ntext.substr(1);\n" };

    assert.equal(offences([planted]), [
      "src/base/a.ts:2: use slice, whose second argument is an end " +
        "[no words that have a better replacement]",
    ]);
  });

  test("no error text is defined twice", () => {
    const planted = {
      path: "src/commands/error-replies.ts",
      text: 'a("ERR x y");\nb("ERR x y");\n',
    };

    assert.equal(repeatedErrorTexts(files()), []);
    assert.equal(repeatedErrorTexts([planted]), ["ERR x y"]);
  });

  test("each banned word is found by its own pattern", () => {
    for (const { pattern, example } of bannedWords) assert.match(example, pattern);
  });
});
