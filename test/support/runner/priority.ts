/**
 * The CPU priority of background workers. Each has its own session, and Linux autogroups divide CPU time among
 * sessions first, so the priority of the session matters more than that of the process.
 */
import { writeFileSync } from "node:fs";
import { constants, setPriority } from "node:os";

const { PRIORITY_LOW, PRIORITY_NORMAL } = constants.priority;

const lowered = new Set<number>();

/** Lowers the priority of a process and of the threads and processes that it starts later. */
export function lowerPriority(session: number): void {
  setPriority(session, PRIORITY_LOW);
  if (setSessionPriority(session, PRIORITY_LOW)) lowered.add(session);
}

/** Call this when the process has exited, because its ID may be reused. */
export function forgetSession(session: number): void {
  lowered.delete(session);
}

/** Gives the running background workers a normal share of the CPU. A busy machine would leave them almost none. */
export function restorePriorities(): void {
  for (const session of lowered) {
    if (setSessionPriority(session, PRIORITY_NORMAL)) lowered.delete(session);
  }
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
