/**
 * The CPU priority of background workers. Each has its own session, and Linux autogroups divide CPU time among
 * sessions first, so the priority of the session matters more than that of the process.
 */
import { writeFileSync } from "node:fs";
import { constants, setPriority } from "node:os";

const { PRIORITY_LOW, PRIORITY_NORMAL } = constants.priority;

let areTimedFilesDone = false;

/** From now on, background workers get a normal share of the CPU. A busy machine would leave them almost none. */
export function endLowPriority(): void {
  areTimedFilesDone = true;
}

/**
 * Lowers the priority of a process and of the threads and processes that it starts later. Poll the returned function
 * while the process runs: it updates the priority of the session, and retries after a failure.
 */
export function lowerPriority(session: number): () => void {
  if (!areTimedFilesDone) setPriority(session, PRIORITY_LOW);
  let current: number = PRIORITY_NORMAL;
  const update = (): void => {
    const wanted = areTimedFilesDone ? PRIORITY_NORMAL : PRIORITY_LOW;
    if (wanted !== current && setSessionPriority(session, wanted)) current = wanted;
  };
  update();
  return update;
}

function setSessionPriority(session: number, nice: number): boolean {
  try {
    writeFileSync(`/proc/${session}/autogroup`, String(nice));
    return true;
  } catch {
    // The system has no autogroups, or limits how often an ordinary user changes them.
    return false;
  }
}
