/**
 * Data directories of older releases must have the same contents, and replay to the same state, as in those releases.
 *
 * `folders` has three directories from commit 7fc2ca5, the last release without feature levels: one after a
 * clean shutdown, one of a single node killed under load, and one of a three-node cluster killed under load.
 * They contain queues, sessions, tickets, options and script replies.
 *
 * It has one directory from commit 2004d19, which released level 1, of a single node killed before its first
 * checkpoint. Its log has values of all types, transactions, locks, and a script that called every command up
 * to level 2 and stored the replies.
 *
 * `expected.json.gz` is the output of `replay` with the builds of those commits. The build of 2004d19 was
 * patched to use the current digest, which distinguishes value types.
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
    test(`the directory ${name} replays to its recorded locks and digest`, async () => {
      await withTemporaryDirectory(async (directory) => {
        execFileSync("tar", ["-xzf", join(FOLDERS, `${name}.tar.gz`), "-C", directory]);

        const found = await replay(join(directory, name));

        assert.equal(JSON.parse(JSON.stringify(found)), states);
      });
    });
  }
});
