/**
 * The worker thread that appends checkpoints to the state file and merges that file. It is separate from the
 * log thread, so that checkpoints do not delay commits.
 */
import { join } from "node:path";
import { DATA_FILE } from "./format.ts";
import { syncFolder } from "./rewrite.ts";
import { StateFile } from "./state-file.ts";
import { serveRequests, threadData } from "./thread-loop.ts";
import { runWriteList, sequenceOf } from "./write-list.ts";

const path = join(threadData.directory, DATA_FILE);

let state: StateFile | null = null;
/** The sequence number of the last durable transaction. */
let sequence = 0;
let merge: Iterator<void, void, void> | null = null;

/** Fsyncs the directory first, because the rename at the end of a merge may not be durable yet. */
function open(): StateFile {
  syncFolder(threadData.directory);
  return StateFile.open(path, sequence);
}

function close(): void {
  merge?.return?.();
  merge = null;
  state?.close();
  state = null;
}

serveRequests({
  write(list) {
    // A retry reuses the sequence number, so reopening the file must ignore the failed write's data.
    sequence = sequenceOf(list) - 1;
    state ??= open();
    if (state.isMergeUrgent(list.length)) {
      merge ??= state.merge();
      while (merge.next().done !== true);
      close();
      state = open();
    }
    runWriteList(state, list);
    sequence += 1;
  },
  tidy() {
    try {
      state ??= open();
      if (merge === null && !state.isMergeDue) return false;
      merge ??= state.merge();
      if (merge.next().done !== true) return true;
      close();
    } catch {
      // A failed merge only leaves the file larger than necessary.
      merge = null;
    }
    return false;
  },
  close,
});
