/**
 * Writes the contents of the `format-3` and `format-3-wide` directories: inserted, updated and deleted rows of
 * all sizes, a complete and an incomplete snapshot install, peers, promises and log records.
 *
 * This function filled those directories when the storage used LMDB, the second one with 64 KB pages. A current
 * data directory that is filled the same way must have the same contents.
 */
import { encodeStateRow } from "../../src/wire/state-codec.ts";
import type { OpenedStorage } from "../../src/storage/folder-storage.ts";
import { accepted, checkpoint, commit, metaBytes, stored, stringRow } from "../storage/support.ts";

export async function fill({ storage }: OpenedStorage): Promise<void> {
  for (let index = 1; index <= 60; index++) {
    const group = index % 3;
    const large = index % 10 === 0 ? 70_000 : 60;
    const rows = Array.from({ length: 150 }, (_, row) =>
      stringRow(index * 100 + row, `${index}-`.repeat(row === 7 ? large : 5)),
    );
    const removed = index > 20 ? [(index - 18) * 100 + 1, (index - 18) * 100 + 7] : [];
    await commit(storage, {
      log: [accepted(group, index, 200), accepted(3, index, 40)],
      promises: [{ group, ballot: index * 256 + 1 }],
      state: [{ ...checkpoint(group, index, rows, removed), cutThrough: Math.max(0, index - 9) }],
    });
  }
  const theirs = (from: number, to: number): { row: number; bytes: Uint8Array }[] =>
    Array.from({ length: to - from }, (_, place) => ({
      row: from + place,
      bytes: encodeStateRow(stringRow(from + place, "theirs")),
    }));
  const finished = storage.install(1);
  await stored((done) => {
    finished.rows(theirs(10, 900), done);
  });
  await stored((done) => {
    finished.finish({ appliedIndex: 90, meta: metaBytes(90), cutThrough: 90 }, done);
  });
  const unfinished = storage.install(2);
  await stored((done) => {
    unfinished.rows(theirs(1, 500), done);
  });
  for (const node of [2, 300]) {
    const start = { incarnation: `0${node}`, boot: node, session: "0a" };
    await stored((done) => {
      storage.rememberPeer(node, start, done);
    });
  }
}
