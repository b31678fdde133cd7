/** A power loss cannot remove a new data directory: the path to it is fsynced at the first start. */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import * as assert from "uvu/assert";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import { withStorage } from "./support.ts";

/** Opens a data directory and returns which of `paths` were fsynced. With `code`, their fsync fails. */
async function syncedByStart(
  directory: string,
  paths: readonly string[],
  code?: string,
): Promise<readonly string[]> {
  const { fsyncSync } = fs;
  const synced = new Set<string>();
  fs.fsyncSync = (file): void => {
    const { ino } = fs.fstatSync(file);
    const path = paths.find((each) => fs.statSync(each, { throwIfNoEntry: false })?.ino === ino);
    if (path !== undefined && code !== undefined) throw Object.assign(new Error(code), { code });
    fsyncSync(file);
    if (path !== undefined) synced.add(path);
  };
  syncBuiltinESMExports();
  try {
    return await withStorage(directory, () => paths.filter((path) => synced.has(path)));
  } finally {
    fs.fsyncSync = fsyncSync;
    syncBuiltinESMExports();
  }
}

suite("storage/new-directory", (test) => {
  for (const creator of ["the node", "an operator"]) {
    test(`every ancestor of a directory that ${creator} created is fsynced at the first start`, async () => {
      await withTemporaryDirectory(async (scratch) => {
        const ancestors = [scratch, join(scratch, "a"), join(scratch, "a/b")];
        const directory = join(scratch, "a/b/data");
        if (creator === "an operator") fs.mkdirSync(directory, { recursive: true });

        assert.equal(await syncedByStart(directory, ancestors), ancestors);
      });
    });
  }

  test("an I/O error of that fsync stops the start; an ancestor that does not support it is skipped", async () => {
    await withTemporaryDirectory(async (scratch) => {
      const directory = join(scratch, "data");

      assert.match(await syncedByStart(directory, [scratch], "EIO").then(String, String), "EIO");
      assert.equal(await syncedByStart(directory, [scratch], "EINVAL"), []);
    });
  });
});
