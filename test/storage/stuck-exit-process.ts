/**
 * A process that exits with code 7 while its state thread is in a write that never ends.
 *
 * `stuck-exit-process.ts <folder>`
 */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { IDLE, REQUEST_WORD } from "../../src/storage/thread-protocol.ts";
import { WorkThread } from "../../src/storage/work-thread.ts";

const EXIT_WAIT_MS = 50;

// The thread's first write opens its directory. Opening a named pipe blocks like a stalled disk.
const directory = join(process.argv[2] ?? "", "pipe");
execFileSync("mkfifo", [directory]);
const thread = new WorkThread("state-thread", {
  directory,
  onFatal: (error) => {
    throw error;
  },
  onKill: console.error,
  exitWaitMs: EXIT_WAIT_MS,
});

// An exit cancels a write that has not started. Only the private control block shows when it has.
const { notify } = Atomics;
let control: Int32Array = new Int32Array(1);
Object.assign(Atomics, {
  notify: (array: Int32Array, index: number) => notify((control = array), index),
});
thread.bytes.ordered(1);
thread.write(() => {
  console.log("the write was over before the exit");
});
while (Atomics.load(control, REQUEST_WORD) !== IDLE) await sleep(10);
console.log("exiting");
process.exit(7);
