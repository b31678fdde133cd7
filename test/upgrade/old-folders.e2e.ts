/**
 * Data directories of older releases must replay to the same locks as in those releases. The migration changes the
 * digest, so only that of a newer state is compared.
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
import type { MapReply } from "../../src/base/reply.ts";
import { REPLAY_FLOOR } from "../../src/machine/frozen-machine.ts";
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

/** The fields of a lock that every release reports. */
const LOCK_FIELDS = [
  "key",
  "mode",
  "limit",
  "holders",
  "waiters",
  "owner",
  "token",
  "holds",
  "permits",
  "remaining-ms",
];

function contentsOf({ digest: _, locks, ...counts }: GroupState): unknown {
  const plain: unknown = JSON.parse(JSON.stringify(locks), (_key, value: MapReply | null) =>
    value?.kind === "map" ? Object.fromEntries(value.entries) : value,
  );
  const [, listed] = plain as [number, { key: string }[]];
  // The migration turns a Redlock vote into a lock. `serve.e2e.ts` reads the votes.
  const recorded = listed.filter(({ key }) => !key.endsWith(":vote"));
  return { ...counts, locks: recorded.map((lock) => JSON.stringify(lock, LOCK_FIELDS)).sort() };
}

const digestOf = ({ digest }: GroupState): string => digest;
const levelOf = (name: string): number => Number(/^level-(\d+)/.exec(name)?.[1] ?? 0);

suite("upgrade/old-folders", (test) => {
  for (const [name, states] of Object.entries(expected)) {
    test(`the directory ${name} replays to its recorded locks`, async () => {
      await withTemporaryDirectory(async (directory) => {
        execFileSync("tar", ["-xzf", join(FOLDERS, `${name}.tar.gz`), "-C", directory]);

        const found = await replay(join(directory, name));

        assert.equal(found.map(contentsOf), states.map(contentsOf));
        if (levelOf(name) >= REPLAY_FLOOR) assert.equal(found.map(digestOf), states.map(digestOf));
      });
    });
  }
});
