/**
 * A process that exits with code 7 while its state thread is in a write that far exceeds the exit timeout.
 *
 * `stuck-exit-process.ts <folder>`
 */
import { join } from "node:path";
import { DATA_FILE } from "../../src/storage/format.ts";
import { openStorage } from "../../src/storage/folder-storage.ts";
import { StateFile } from "../../src/storage/state-file.ts";
import { WorkThread } from "../../src/storage/work-thread.ts";
import { listRows } from "../../src/storage/write-list.ts";
import { META, stored } from "./support.ts";

/** Long enough for a running thread to begin a write. */
const TAKEN_UP_MS = 100;
const EXIT_WAIT_MS = 50;
/** Writing this many rows takes the thread seconds. */
const ROWS = 3_000_000;

const [directory = ""] = process.argv.slice(2);
const { storage } = await openStorage({ directory, create: META });
await storage.close();
const state = StateFile.open(join(directory, DATA_FILE));
const { sequence } = state;
state.close();
const onFatal = (error: Error): never => {
  throw error;
};
const thread = new WorkThread("state-thread", {
  directory,
  onFatal,
  onKill: console.error,
  exitWaitMs: EXIT_WAIT_MS,
});
const list = (number: number, rows: number): void => {
  const bytes = new Uint8Array(8);
  thread.bytes.reset();
  thread.bytes.ordered(number);
  const place = { group: 0, side: 1 } as const;
  listRows(
    thread.bytes,
    place,
    Array.from({ length: rows }, (_, row) => ({ row, bytes })),
  );
};
// Start the thread first, so that it begins the next write immediately.
list(sequence + 1, 1);
await stored((done) => {
  thread.write(done);
});
list(sequence + 2, ROWS);
thread.write(() => {
  console.log("the write was over before the exit");
});
Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, TAKEN_UP_MS);
console.log("exiting");
process.exit(7);
