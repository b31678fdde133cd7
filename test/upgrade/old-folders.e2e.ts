/**
 * Data folders of older releases: what they hold, and what the entries of their logs do, is what it was there.
 *
 * Of commit 7fc2ca5, the newest release without feature levels, `folders` has one that was stopped in order, one of
 * a node alone that was killed under load, and one of a node of three that were. They hold queues, sessions, tickets,
 * options and answers of scripts.
 *
 * Of commit 2004d19, which released level 1, it has one of a node alone that was killed before its first checkpoint.
 * Its log has values of all types, transactions, locks, and a script that called every command there was by level 2
 * and kept the answers.
 *
 * `expected.json.gz` is what `replay` gave with the builds of those commits; that of 2004d19 was given today's digest,
 * which tells types of values apart.
 *
 * The other directories come from `record-directories.ts`, each with the results of its own build.
 */
// runner: timed-light (each replay must finish within the default timeout)
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { gunzipSync } from "node:zlib";
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { recordings } from "./recordings.ts";
import type { GroupState } from "./replay.ts";
import { replay } from "./replay.ts";

const FOLDERS = fileURLToPath(new URL("folders/", import.meta.url));

const expected = {
  ...(JSON.parse(
    gunzipSync(readFileSync(join(FOLDERS, "expected.json.gz"))).toString("utf8"),
  ) as Readonly<Record<string, readonly GroupState[]>>),
  ...Object.fromEntries(recordings().map(({ name, groups }) => [name, groups])),
};

suite("upgrade/old-folders", (test) => {
  for (const [name, states] of Object.entries(expected)) {
    test(`every lock of the folder ${name} is what it was, and so is the digest`, async () => {
      await withTemporaryDirectory(async (directory) => {
        execFileSync("tar", ["-xzf", join(FOLDERS, `${name}.tar.gz`), "-C", directory]);

        const found = await replay(join(directory, name));

        assert.equal(JSON.parse(JSON.stringify(found)), states);
      });
    });
  }
});
