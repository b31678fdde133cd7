/**
 * The worker thread that appends checkpoints to the state file and maintains that file. It is separate from the
 * log thread, so that checkpoints do not delay commits.
 */
import { join } from "node:path";
import { DATA_FILE } from "./format.ts";
import { syncFolder } from "./rewrite.ts";
import { StateFile } from "./state-file.ts";
import { StateUpkeep } from "./state-upkeep.ts";
import { notify, serveRequests, threadData } from "./thread-loop.ts";
import { runWriteList, sequenceOf } from "./write-list.ts";

const path = join(threadData.directory, DATA_FILE);

let state: StateFile | null = null;
/** The sequence number of the last durable transaction. */
let sequence = 0;
const upkeep = new StateUpkeep({ open, close, notify, verifyPauseMs: threadData.verifyPauseMs });

function open(): StateFile {
  if (state !== null) return state;
  // The rename at the end of a merge may not be durable yet.
  syncFolder(threadData.directory);
  state = StateFile.open(path, sequence);
  return state;
}

function close(): void {
  upkeep.closed();
  state?.close();
  state = null;
}

serveRequests({
  write(list) {
    // A retry reuses the sequence number, so reopening the file must ignore the failed write's data.
    sequence = sequenceOf(list) - 1;
    upkeep.makeRoom(list.length);
    const notes = runWriteList(open(), list);
    sequence += 1;
    upkeep.written(open(), notes);
  },
  tidy: () => upkeep.step(),
  idleMs: () => upkeep.idleMs,
  close,
});
