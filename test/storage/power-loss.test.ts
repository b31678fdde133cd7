/**
 * Power loss after a restart. The data read at startup may exist only in the page cache. Each test therefore
 * has two directories: the view of the next process, and the disk, which receives only the writes that startup
 * fsyncs.
 */
// runner: slow
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { basename, join } from "node:path";
import * as assert from "uvu/assert";
import { DATA_FILE } from "../../src/storage/format.ts";
import { segmentName } from "../../src/storage/log-segment.ts";
import { suite } from "../support/suite.ts";
import {
  accepted,
  checkpoint,
  commit,
  copyFolder,
  logOf,
  stringRow,
  withFolder,
  withStorage,
} from "./support.ts";

const SEGMENT = segmentName(1);

interface Write {
  /** The number of the fsync that made this write durable. */
  readonly flush: number;
  readonly name: string;
  readonly position: number;
  readonly bytes: Uint8Array;
}

/** Runs `body`, and returns the writes that this thread fsynced during it, each with its file name. */
async function flushedDuring(body: () => Promise<void>): Promise<readonly Write[]> {
  const { openSync, writeSync, fsyncSync, fdatasyncSync } = fs;
  const names = new Map<number, string>();
  const flushed: Write[] = [];
  let written: (Write & { readonly file: number })[] = [];
  let flushes = 0;
  const flush = (file: number): void => {
    flushes += 1;
    const done = written.filter((write) => write.file === file);
    flushed.push(...done.map((write) => ({ ...write, flush: flushes })));
    written = written.filter((write) => write.file !== file);
  };
  Object.assign(fs, {
    openSync: (path: string, ...rest: [string]): number => {
      const file = openSync(path, ...rest);
      names.set(file, basename(path));
      return file;
    },
    writeSync: (file: number, from: Uint8Array, at: number, length: number, position: number) => {
      const bytes = Uint8Array.from(from.subarray(at, at + length));
      written.push({ flush: 0, file, name: names.get(file) ?? "", position, bytes });
      return writeSync(file, from, at, length, position);
    },
    fsyncSync: (file: number): void => {
      fsyncSync(file);
      flush(file);
    },
    fdatasyncSync: (file: number): void => {
      fdatasyncSync(file);
      flush(file);
    },
  });
  syncBuiltinESMExports();
  try {
    await body();
  } finally {
    Object.assign(fs, { openSync, writeSync, fsyncSync, fdatasyncSync });
    syncBuiltinESMExports();
  }
  return flushed;
}

/** Applies the parts of the writes between `from` and `to` to a file of the simulated disk. */
function apply(
  disk: string,
  name: string,
  writes: readonly Write[],
  from = 0,
  to = Infinity,
): void {
  const path = join(disk, name);
  const bytes = fs.readFileSync(path);
  for (const write of writes) {
    if (write.name !== name) continue;
    write.bytes.forEach((byte, at) => {
      const place = write.position + at;
      if (place >= from && place < to) bytes[place] = byte;
    });
  }
  fs.writeFileSync(path, bytes);
}

function endOf(path: string): number {
  return fs.readFileSync(path).findLastIndex((byte) => byte !== 0) + 1;
}

suite(
  "storage/power-loss",
  (test) => {
    test("startup makes an unsynced commit durable before it returns the commit's records", () =>
      withFolder(async (directory) => {
        const [cache, disk] = [`${directory}-cache`, `${directory}-disk`];
        await withStorage(directory, async ({ storage }) => {
          await commit(storage, { log: [accepted(0, 1)] });
          copyFolder(directory, disk);
          await commit(storage, { log: [accepted(0, 2)], promises: [{ group: 1, ballot: 7 }] });
          copyFolder(directory, cache);
        });

        const flushed = await flushedDuring(() =>
          withStorage(cache, (opened) => {
            assert.is(logOf(opened, 0).length, 2);
          }),
        );
        apply(disk, SEGMENT, flushed);

        await withStorage(disk, (opened) => {
          assert.is(logOf(opened, 0).length, 2);
          assert.is(opened.recovery.promise(1), 7);
        });
      }));

    test("the on-disk remains of a longer torn commit do not reappear after the next commit", () =>
      withFolder(async (directory) => {
        const [cache, disk] = [`${directory}-cache`, `${directory}-disk`];
        await withStorage(directory, async ({ storage }) => {
          await commit(storage, { log: [accepted(0, 1)] });
          copyFolder(directory, cache);
          // Only the first half of this commit reaches the disk, and the next process sees none of it.
          await commit(storage, { log: [accepted(0, 2, 20_000)] });
          copyFolder(directory, disk);
        });
        const end = endOf(join(cache, SEGMENT));
        const lost = fs.readFileSync(join(disk, SEGMENT)).fill(0, end + 10_000);
        fs.writeFileSync(join(disk, SEGMENT), lost);

        const flushed = await flushedDuring(() =>
          withStorage(cache, ({ storage }) => commit(storage, { log: [accepted(0, 2)] })),
        );
        apply(disk, SEGMENT, flushed);
        const next = join(cache, SEGMENT);
        const bytes = fs.readFileSync(next).subarray(end, endOf(next));
        apply(disk, SEGMENT, [{ flush: 0, name: SEGMENT, position: end, bytes }]);

        await withStorage(disk, (opened) => {
          assert.is(logOf(opened, 0).length, 2);
        });
      }));

    test("startup makes an unsynced state transaction durable", () =>
      withFolder(async (directory) => {
        const [cache, disk] = [`${directory}-cache`, `${directory}-disk`];
        await withStorage(directory, async ({ storage }) => {
          await commit(storage, { state: [checkpoint(0, 1)] });
          copyFolder(directory, disk);
          await commit(storage, { state: [checkpoint(0, 2)] });
          copyFolder(directory, cache);
        });

        const flushed = await flushedDuring(() => withStorage(cache, () => undefined));
        apply(disk, DATA_FILE, flushed);

        await withStorage(disk, ({ recovery }) => {
          assert.is(recovery.checkpoint(0)?.appliedIndex, 2);
        });
      }));

    test("startup fsyncs the last transaction before the next, because the disk may reorder writes", () =>
      withFolder(async (directory) => {
        const [cache, disk] = [`${directory}-cache`, `${directory}-disk`];
        await withStorage(directory, async ({ storage }) => {
          await commit(storage, { state: [checkpoint(0, 1)] });
          copyFolder(directory, disk);
          await commit(storage, { state: [checkpoint(0, 2)] });
          copyFolder(directory, cache);
        });
        const flushed = (await flushedDuring(() => withStorage(cache, () => undefined))).filter(
          ({ name }) => name === DATA_FILE,
        );

        // The power fails during an fsync, when only the last of its writes has reached the disk.
        for (const [index, write] of flushed.entries()) {
          if (flushed[index + 1]?.flush === write.flush) continue;
          const after = `${directory}-after-${index}`;
          copyFolder(disk, after);
          apply(after, DATA_FILE, [...flushed.filter(({ flush }) => flush < write.flush), write]);
          await withStorage(after, ({ recovery }) => {
            assert.ok((recovery.checkpoint(0)?.appliedIndex ?? 0) >= 1, `write ${index}`);
          });
        }
      }));

    test("the on-disk remains of a longer torn transaction are erased before the next one", () =>
      withFolder(async (directory) => {
        const [cache, disk] = [`${directory}-cache`, `${directory}-disk`];
        const rows = Array.from({ length: 200 }, (_, row) => stringRow(row));
        await withStorage(directory, async ({ storage }) => {
          await commit(storage, { state: [checkpoint(0, 1)] });
          copyFolder(directory, cache);
          // All but the first sector of this transaction reaches the disk. The next process sees all of it or none.
          await commit(storage, { state: [checkpoint(0, 2, rows)] });
          copyFolder(directory, disk);
        });
        const start = endOf(join(cache, DATA_FILE));
        const lost = fs.readFileSync(join(disk, DATA_FILE));
        fs.writeFileSync(join(disk, DATA_FILE), lost.fill(0, start, start + 512));
        fs.copyFileSync(join(disk, DATA_FILE), join(cache, DATA_FILE));

        const flushed = await flushedDuring(() =>
          withStorage(cache, ({ recovery }) => {
            assert.is(recovery.checkpoint(0)?.appliedIndex, 1);
          }),
        );

        // The power may fail after any fsync of the startup.
        for (let count = 0; count <= flushed.length; count++) {
          const after = `${directory}-after-${count}`;
          copyFolder(disk, after);
          apply(after, DATA_FILE, flushed.slice(0, count));
          await withStorage(after, ({ recovery }) => {
            assert.is(recovery.checkpoint(0)?.appliedIndex, 1, `${count} writes`);
          });
        }
      }));
  },
  { timeoutMs: 120_000 },
);
