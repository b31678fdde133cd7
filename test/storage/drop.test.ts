/** Deleting a group's replica from a data directory [G1]. */
import * as assert from "uvu/assert";
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { FolderStorage, OpenedStorage } from "../../src/storage/folder-storage.ts";
import { DATA_FILE, META_ROW } from "../../src/storage/format.ts";
import { StateFile } from "../../src/storage/state-file.ts";
import { encodeStateRow } from "../../src/wire/state-codec.ts";
import { suite } from "../support/suite.ts";
import { withTemporaryDirectory } from "../support/temporary-directory.ts";
import {
  accepted,
  checkpoint,
  commit,
  copyFolder,
  logOf,
  metaBytes,
  rowsOf,
  stored,
  stringRow,
  withFolder,
  withStorage,
} from "./support.ts";

const MARK = { group: 1, promised: 514, through: 7 };

/** Gives groups 1 and 2 a promise, a checkpoint at log index 5 with two rows, and two later records. */
async function fill(storage: FolderStorage): Promise<void> {
  for (const group of [1, 2]) {
    await commit(storage, {
      log: [accepted(group, 6), accepted(group, 7)],
      promises: [{ group, ballot: 257 }],
      state: [checkpoint(group, 5, [stringRow(1), stringRow(2)])],
    });
  }
}

function contentsOf(opened: OpenedStorage, group: number): object {
  const { recovery } = opened;
  return {
    promise: recovery.promise(group),
    mark: recovery.dropped(group),
    checkpoint: recovery.checkpoint(group)?.appliedIndex ?? null,
    rows: [...rowsOf(opened, group).keys()],
    log: logOf(opened, group).map(({ index }) => index),
  };
}

const FILLED = { promise: 257, mark: null, checkpoint: 5, rows: [1, 2], log: [6, 7] };
const DROPPED = { promise: 257, mark: MARK, checkpoint: null, rows: [], log: [] };

function formatOf(directory: string): number | undefined {
  const state = StateFile.open(join(directory, DATA_FILE));
  try {
    return state.values().get(META_ROW)?.[0];
  } finally {
    state.close();
  }
}

suite("storage/drop", (test) => {
  test("dropping a replica deletes only its group, including a commit in flight, and the directory stays in format 5", () =>
    withFolder(async (directory) => {
      await withStorage(directory, async ({ storage }) => {
        await fill(storage);
        assert.is(formatOf(directory), 4);
        await Promise.all([
          commit(storage, { log: [{ ...accepted(1, 7), ballot: 514 }] }),
          stored((done) => storage.drop(MARK, done)),
        ]);
        assert.is(storage.openSnapshot(1), null);
        assert.is(storage.logBytes(1), 0);
      });
      await withStorage(directory, (opened) => {
        assert.equal([contentsOf(opened, 1), contentsOf(opened, 2)], [DROPPED, FILLED]);
      });
      assert.is(formatOf(directory), 5);
    }));

  test("a crash while a replica is dropped leaves either the whole replica in format 4 or its tombstone in format 5", () =>
    withFolder(async (directory) => {
      const read = (): Buffer => readFileSync(join(directory, DATA_FILE));
      const { before, after } = await withStorage(directory, async ({ storage }) => {
        await fill(storage);
        const bytes = read();
        await stored((done) => storage.drop(MARK, done));
        return { before: bytes, after: read() };
      });
      const differs = (byte: number, index: number): boolean => byte !== (before[index] ?? 0);
      const [start, end] = [after.findIndex(differs), after.findLastIndex(differs) + 1];
      // The body of a transaction is written before its head, so an interrupted write lacks the first bytes.
      for (const missing of [end - start, 21, 0]) {
        const copy = `${directory}-${missing}`;
        copyFolder(directory, copy);
        writeFileSync(join(copy, DATA_FILE), Buffer.from(after).fill(0, start, start + missing));
        const contents = await withStorage(copy, (opened) => contentsOf(opened, 1));
        assert.equal([contents, formatOf(copy)], missing === 0 ? [DROPPED, 5] : [FILLED, 4]);
      }
    }));

  test("a dropped group no longer pins log segments, and its promise outlives them", () =>
    withFolder(async (directory) => {
      await withStorage(directory, async ({ storage }) => {
        await commit(storage, { promises: [{ group: 1, ballot: 257 }] });
        for (let index = 1; index <= 7; index += 1) {
          await commit(storage, { log: [accepted(1, index, 40_000)] });
        }
        assert.is(storage.statistics().segments, 7);
        await stored((done) => storage.drop(MARK, done));
        // State writes are ordered, so the deletion of the segments is durable before this checkpoint is.
        await commit(storage, { state: [checkpoint(2, 1)] });
        assert.is(storage.statistics().segments, 1);
      });
      await withStorage(directory, (opened) => assert.equal(contentsOf(opened, 1), DROPPED));
    }));

  test("the pinned directory of format 5 opens: group 1 is dropped, group 2 is not, and group 3 was hosted again", () =>
    withTemporaryDirectory(async (parent) => {
      const sample = fileURLToPath(new URL("../upgrade/folders/format-5.tar.gz", import.meta.url));
      execFileSync("tar", ["-xzf", sample, "-C", parent]);
      const rejoined = {
        ...DROPPED,
        mark: { ...MARK, group: 3 },
        checkpoint: 9,
        rows: [3],
        log: [10],
      };

      await withStorage(join(parent, "format-5"), (opened) => {
        assert.equal(
          [1, 2, 3].map((group) => contentsOf(opened, group)),
          [DROPPED, FILLED, rejoined],
        );
      });
    }));

  test("a group that is dropped and hosted again has only its new state, and keeps the tombstone of the drop", () =>
    withFolder(async (directory) => {
      await withStorage(directory, async ({ storage }) => {
        await fill(storage);
        await stored((done) => storage.drop(MARK, done));
        const install = storage.install(1);
        await stored((done) =>
          install.rows([{ row: 3, bytes: encodeStateRow(stringRow(3)) }], done),
        );
        await stored((done) =>
          install.finish({ appliedIndex: 9, meta: metaBytes(4), cutThrough: 9 }, done),
        );
        await commit(storage, { log: [accepted(1, 10)] });
      });
      await withStorage(directory, (opened) => {
        assert.equal(contentsOf(opened, 1), { ...DROPPED, checkpoint: 9, rows: [3], log: [10] });
      });
    }));
});
