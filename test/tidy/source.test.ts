/** Checks all project files against `source-rules.ts`, and that each rule detects its own examples. */
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import {
  bannedWords,
  offences,
  repeatedErrorTexts,
  sourceRules,
  type SourceFile,
} from "./source-rules.ts";

const root = fileURLToPath(new URL("../../", import.meta.url));

const skipped = ["node_modules", "dist", ".git", ".tmp", "paxlock-data", "package-lock.json"];

/** Lists all project files. It avoids git, which rejects a checkout owned by another user. */
function files(folder = ""): SourceFile[] {
  return readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
    const path = folder === "" ? entry.name : `${folder}/${entry.name}`;
    if (skipped.includes(path) || path === "test/support/fixtures") return [];
    if (entry.isDirectory()) return files(path);
    return entry.isFile() ? [{ path, text: readFileSync(join(root, path), "utf8") }] : [];
  });
}

suite("tidy/source", (test) => {
  test("the file list includes src and test, but not node_modules", () => {
    const paths = files().map(({ path }) => path);

    assert.ok(paths.includes("src/base/assert.ts"));
    assert.ok(paths.includes("test/tidy/source.test.ts"));
    assert.not(paths.some((path) => path.includes("node_modules/")));
  });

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
