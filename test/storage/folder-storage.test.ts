/** Tests the storage interface: after a reopen, exactly the committed data is present. */
// runner: slow
import * as assert from "uvu/assert";
import { closeSync, openSync, readFileSync, writeFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { BugError } from "../../src/base/assert.ts";
import { BOOT_ROW, checkpointRow, DATA_FILE } from "../../src/storage/format.ts";
import { segmentName } from "../../src/storage/log-segment.ts";
import { StorageOpenError } from "../../src/storage/folder-storage.ts";
import { StateFile } from "../../src/storage/state-file.ts";
import { encodeRows, encodeStateRow } from "../../src/wire/state-codec.ts";
import { suite } from "../support/suite.ts";
import {
  accepted,
  checkpoint,
  commit,
  logOf,
  META,
  metaBytes,
  refusal,
  rowsOf,
  stringRow,
  withFolder,
  withStorage,
} from "./support.ts";

/** Changes a stored value behind the storage's back. */
function tamper(directory: string, row: number): void {
  const state = StateFile.open(join(directory, DATA_FILE));
  const bytes = Buffer.from(state.values().get(row) ?? []);
  bytes[bytes.length - 1] = (bytes.at(-1) ?? 0) ^ 0x80;
  state.append((transaction) => {
    transaction.value(row, bytes);
  });
  state.close();
}

/** Asserts that the promise is rejected with an invariant violation. */
async function isBug(promise: Promise<unknown>): Promise<void> {
  const outcome = await promise.then(
    () => null,
    (thrown: unknown) => thrown,
  );
  assert.instance(outcome, BugError);
}

suite(
  "storage/folder-storage",
  (test) => {
    test("a new folder is created with its identity and holds nothing", () =>
      withFolder(async (directory) => {
        await withStorage(directory, (opened) => {
          assert.equal(opened.meta, META);
          for (let group = 0; group < META.groups; group++) {
            assert.is(opened.recovery.promise(group), 0);
            assert.is(opened.recovery.checkpoint(group), null);
            assert.equal(logOf(opened, group), []);
            assert.is(rowsOf(opened, group).size, 0);
            assert.is(opened.storage.logBytes(group), 0);
          }
        });
      }));

    test("records are recovered by group in write order, once per log index and ballot", () =>
      withFolder(async (directory) => {
        const again = { ...accepted(0, 2), ballot: 513 };
        await withStorage(directory, async ({ storage }) => {
          await commit(storage, { log: [accepted(0, 2), accepted(3, 1), accepted(0, 1)] });
          await commit(storage, { log: [again, accepted(3, 2)] });
        });

        await withStorage(directory, (opened) => {
          assert.equal(logOf(opened, 0), [accepted(0, 2), accepted(0, 1), again]);
          assert.equal(logOf(opened, 1), []);
          assert.equal(logOf(opened, 3), [accepted(3, 1), accepted(3, 2)]);
          assert.ok(opened.storage.logBytes(0) > 48);
          assert.is(opened.storage.logBytes(1), 0);
        });
      }));

    test("each group's latest promise and checkpoint are recovered", () =>
      withFolder(async (directory) => {
        await withStorage(directory, async ({ storage }) => {
          await commit(storage, {
            promises: [
              { group: 0, ballot: 257 },
              { group: 1, ballot: 257 },
              { group: 0, ballot: 513 },
            ],
            state: [checkpoint(2, 5)],
          });
          await commit(storage, { promises: [{ group: 1, ballot: 769 }] });
          await commit(storage, { state: [checkpoint(2, 7), checkpoint(3, 1)] });
        });

        await withStorage(directory, ({ recovery }) => {
          assert.equal(
            [0, 1, 2].map((group) => recovery.promise(group)),
            [513, 769, 0],
          );
          assert.is(recovery.checkpoint(2)?.appliedIndex, 7);
          assert.equal(Uint8Array.from(recovery.checkpoint(2)?.meta ?? []), metaBytes(7));
          assert.is(recovery.checkpoint(3)?.appliedIndex, 1);
          assert.is(recovery.checkpoint(0), null);
        });
      }));

    test("rows are put, replaced and removed, and come in order of their ids", () =>
      withFolder(async (directory) => {
        const far = 2 ** 40;
        await withStorage(directory, async ({ storage }) => {
          await commit(storage, {
            state: [checkpoint(1, 1, [stringRow(1), stringRow(300), stringRow(far)])],
          });
          await commit(storage, {
            state: [checkpoint(1, 2, [stringRow(300, "other"), stringRow(2)], [1, 77])],
          });
        });

        await withStorage(directory, (opened) => {
          const rows = rowsOf(opened, 1);
          assert.equal([...rows.keys()], [2, 300, far]);
          assert.equal(rows.get(300), encodeStateRow(stringRow(300, "other")));
          assert.is(rowsOf(opened, 0).size, 0);
        });
      }));

    test("within one checkpoint, a later slice replaces and removes the rows of an earlier one", () =>
      withFolder(async (directory) => {
        const first = encodeRows([stringRow(5), stringRow(6), stringRow(9)], []);
        const second = encodeRows([stringRow(2), stringRow(9, "second")], [], 10, first);
        const rows = encodeRows([stringRow(9, "last"), stringRow(10)], [2, 5], 10, second);
        await withStorage(directory, async ({ storage }) => {
          await commit(storage, { state: [{ ...checkpoint(1, 1), rows }] });
        });

        await withStorage(directory, (opened) => {
          const found = rowsOf(opened, 1);
          assert.equal([...found.keys()], [6, 9, 10]);
          assert.equal(found.get(9), encodeStateRow(stringRow(9, "last")));
        });
      }));

    test("truncated records are not recovered, even from commits that other groups still need", () =>
      withFolder(async (directory) => {
        await withStorage(directory, async ({ storage }) => {
          await commit(storage, { log: [accepted(0, 1), accepted(1, 1)] });
          await commit(storage, { log: [accepted(0, 2)] });
          await commit(storage, { log: [accepted(0, 3)], state: [checkpoint(0, 2)] });
        });

        await withStorage(directory, async (opened) => {
          assert.equal(logOf(opened, 0), [accepted(0, 3)]);
          assert.equal(logOf(opened, 1), [accepted(1, 1)]);
          await commit(opened.storage, { state: [checkpoint(1, 1), checkpoint(0, 3)] });
          assert.is(opened.storage.logBytes(0), 0);
          assert.is(opened.storage.logBytes(1), 0);
        });
        await withStorage(directory, async (opened) => {
          assert.equal(logOf(opened, 0), []);
          await commit(opened.storage, { log: [accepted(0, 4)] });
        });
        await withStorage(directory, (opened) => {
          assert.equal(logOf(opened, 0), [accepted(0, 4)]);
        });
      }));

    test("values of any size are recovered, including small ones after a huge one", () =>
      withFolder(async (directory) => {
        const sizes = [0, 1, 2_000, 4_096, 70_000, 1_000_000, 6_000_000, 10];
        await withStorage(directory, async ({ storage }) => {
          for (const [index, size] of sizes.entries()) {
            await commit(storage, { log: [accepted(0, index + 1, size)] });
          }
        });

        await withStorage(directory, (opened) => {
          assert.equal(
            logOf(opened, 0),
            sizes.map((size, index) => accepted(0, index + 1, size)),
          );
        });
      }));

    test("each commit calls its callback once, asynchronously, after updating the metrics", () =>
      withFolder((directory) =>
        withStorage(directory, async ({ storage }) => {
          let returned = false;
          let calls = 0;
          await new Promise<void>((resolve) => {
            storage.commit({ log: [accepted(0, 1)], promises: [] }, () => {
              assert.ok(returned);
              calls += 1;
              resolve();
            });
            returned = true;
          });
          const firstUs = storage.statistics().totalCommitUs;
          await commit(storage, { log: [accepted(0, 2)] });

          assert.is(calls, 1);
          const figures = storage.statistics();
          assert.is(figures.commits, 2);
          assert.ok(firstUs > 0 && figures.totalCommitUs > firstUs);
        }),
      ));

    test("the commit time is that of the disk, and excludes a busy event loop", () =>
      withFolder((directory) =>
        withStorage(directory, async ({ storage }) => {
          const busyMs = 100;
          let shortestUs = Infinity;
          // One fsync may really be slow.
          for (let index = 1; index <= 20 && shortestUs >= busyMs * 1000; index += 1) {
            const beforeUs = storage.statistics().totalCommitUs;
            const committed = commit(storage, { log: [accepted(0, index)] });
            Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, busyMs + 1);
            await committed;
            shortestUs = Math.min(shortestUs, storage.statistics().totalCommitUs - beforeUs);
          }

          assert.ok(shortestUs < busyMs * 1000, `${shortestUs} µs`);
        }),
      ));

    test("the duration of a commit is known as soon as it is durable, and not before", () =>
      withFolder((directory) =>
        withStorage(directory, async ({ storage }) => {
          const committed = commit(storage, { log: [accepted(0, 1)] });
          // The first commit waits for the start of the log thread.
          assert.is(storage.commitMs, null);
          await committed;
          const beforeUs = storage.statistics().totalCommitUs;

          const next = commit(storage, { log: [accepted(0, 2)] });
          const pause = new Int32Array(new SharedArrayBuffer(4));
          for (let ms = 0; ms < 30_000 && storage.commitMs === null; ms += 1)
            Atomics.wait(pause, 0, 0, 1);
          const early = storage.commitMs;
          await next;

          assert.is(storage.commitMs, early);
          const tookUs = storage.statistics().totalCommitUs - beforeUs;
          assert.ok(Math.abs(1000 * (early ?? NaN) - tookUs) < 2, `${early} ms, ${tookUs} µs`);
        }),
      ));

    test("a second commit in flight and a commit after close fail an assertion", () =>
      withFolder(async (directory) => {
        await withStorage(directory, async ({ storage }) => {
          const first = commit(storage, { log: [accepted(0, 1)] });
          await isBug(commit(storage, { log: [accepted(0, 2)] }));
          await first;
          await storage.close();
          await storage.close();
          await isBug(commit(storage, { log: [accepted(0, 3)] }));
        });
      }));

    test("close waits for the commit in flight", () =>
      withFolder(async (directory) => {
        await withStorage(directory, async ({ storage }) => {
          let done = false;
          storage.commit({ log: [accepted(0, 1)], promises: [] }, (failure) => {
            done = failure === null;
          });
          await storage.close();
          assert.ok(done);
        });
        await withStorage(directory, (opened) => {
          assert.is(logOf(opened, 0).length, 1);
        });
      }));

    test("the error for a damaged record names its group and log index, and the directory is unchanged", () =>
      withFolder(async (directory) => {
        await withStorage(directory, async ({ storage }) => {
          await commit(storage, { log: [accepted(2, 41)] });
          await commit(storage, { log: [accepted(2, 42)] });
        });
        const path = join(directory, segmentName(1));
        const bytes = readFileSync(path);
        const at = bytes.indexOf(accepted(2, 41).value);
        bytes[at] = (bytes[at] ?? 0) ^ 1;
        writeFileSync(path, bytes);

        for (let times = 0; times < 2; times++) {
          const { code, message } = await refusal(directory);
          assert.is(code, "corrupt");
          assert.match(message, /log-0000000001\.plx, byte 32: .*group 2, log index 41.* restore/);
        }
        assert.equal(readFileSync(path), bytes);
      }));

    test("the error for a damaged checkpoint, row or metadata value names its location", () =>
      withFolder(async (directory) => {
        await withStorage(directory, async ({ storage }) => {
          await commit(storage, { state: [checkpoint(1, 9, [stringRow(5)])] });
        });
        const path = join(directory, DATA_FILE);
        const bytes = readFileSync(path);
        const at = bytes.indexOf(encodeStateRow(stringRow(5)));
        bytes[at] = (bytes[at] ?? 0) ^ 0x80;
        // Append another transaction, because a damaged last transaction could pass for an incomplete one.
        await withStorage(directory, ({ storage }) =>
          commit(storage, { state: [checkpoint(2, 1)] }),
        );
        const file = openSync(path, "r+");
        writeSync(file, bytes, at, 1, at);
        closeSync(file);

        await withStorage(directory, (opened) => {
          assert.throws(
            () => rowsOf(opened, 1),
            (thrown: unknown) =>
              thrown instanceof StorageOpenError &&
              /the state of group 1 in state\.plx: the rows from byte \d+ on are damaged/.test(
                thrown.message,
              ),
          );
        });
        tamper(directory, checkpointRow(1));
        assert.match((await refusal(directory)).message, /the checkpoint of group 1/);
        tamper(directory, BOOT_ROW);
        assert.match((await refusal(directory)).message, /the boot counter/);
      }));
  },
  { timeoutMs: 120_000 },
);
