/**
 * A process that exits while its storage thread is writing a checkpoint.
 *
 * `exiting-process.ts <folder> <milliseconds>` submits the checkpoint, waits for the given time, prints
 * `exiting` and exits with code 7.
 */
import { openStorage } from "../../src/storage/folder-storage.ts";
import { checkpoint, META, stored, stringRow } from "./support.ts";

const [directory = "", delayText = "0"] = process.argv.slice(2);
const { storage } = await openStorage({ directory, create: META });
// Start the thread first, so that the delay does not include its startup.
await stored((done) => {
  storage.checkpoint(checkpoint(0, 1, [stringRow(1, "first")]), done);
});
const rows = Array.from({ length: 600_000 }, (_, row) => stringRow(row + 1, `owner-${row}`));
storage.checkpoint(checkpoint(0, 2, rows), () => {
  console.log("the checkpoint was over before the exit");
});
setTimeout(() => {
  console.log("exiting");
  process.exit(7);
}, Number(delayText));
