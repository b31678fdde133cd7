/** Copies of the data directories that released builds wrote, compared with what those builds found in them. */
// runner: slow
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import * as assert from "uvu/assert";
import { readCopy } from "../../src/cli/backup/read-copy.ts";
import { present } from "../../src/base/assert.ts";
import type { MapReply } from "../../src/base/reply.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { FOLDERS, recordings } from "../upgrade/recordings.ts";
import type { GroupState } from "../upgrade/replay.ts";
import { keysOf } from "./live-backup.ts";

const found = {
  ...(JSON.parse(
    gunzipSync(readFileSync(join(FOLDERS, "expected.json.gz"))).toString("utf8"),
  ) as Readonly<Record<string, readonly GroupState[]>>),
  ...Object.fromEntries(recordings().map(({ name, groups }) => [name, groups])),
};

/** Both LMDB formats and the state file, with and without a checkpoint or a log after it, and with moved slots. */
const DIRECTORIES = [
  ...["alone-stopped", "member-killed", "level-1-killed"],
  ...["level-3-member", "level-7-member"],
];

/** Changes if a file is written, created, removed or given another mode. */
function fingerprint(directory: string): unknown {
  return [".", ...readdirSync(directory)].map((name) => {
    return [name, statSync(join(directory, name), { bigint: true }).ctimeNs];
  });
}

function heldKeys({ locks }: GroupState): string[] {
  const [, list] = locks as readonly [unknown, readonly MapReply[]];
  return list
    .map(({ entries }) => Object.fromEntries(entries) as { key: string; mode: string })
    .flatMap(({ key, mode }) => (mode === "free" ? [] : [key]));
}

suite(
  "backup/directories",
  (test) => {
    for (const name of DIRECTORIES) {
      test(`the directory ${name} is read to the end of its log, and stays unchanged`, async () => {
        await withTemporaryDirectory(async (parent) => {
          execFileSync("tar", ["-xzf", join(FOLDERS, `${name}.tar.gz`), "-C", parent]);
          const directory = join(parent, name);
          const before = fingerprint(directory);

          const copy = await readCopy([directory]);

          assert.equal(fingerprint(directory), before);
          assert.ok(copy.wallMs > 0, "the copy has a time");
          const states = present(found[name], "the directory has a record");
          const keys = new Set(keysOf(copy));
          assert.equal(
            states.flatMap(heldKeys).filter((key) => !keys.has(key)),
            [],
          );
          states.forEach(({ slot }, id) => assert.ok((copy.groups[id]?.appliedIndex ?? 0) >= slot));
        });
      });
    }
  },
  { timeoutMs: 120_000 },
);
