/** Measures time without the part that a process spent waiting for a CPU. */
import { readFileSync } from "node:fs";

/** A clock that stops while a process (by default, this one) waits for a CPU. */
export function ownClockMs(pid = process.pid): number {
  return performance.now() - waitedMs([pid]);
}

/**
 * Returns the total ms that the main threads of these processes have spent waiting for a CPU. A process
 * counts as 0 if it has exited or the system does not report this.
 */
export function waitedMs(pids: readonly number[]): number {
  let sum = 0;
  for (const pid of pids) {
    try {
      const [, nanoseconds] = readFileSync(`/proc/${pid}/schedstat`, "latin1").split(" ");
      sum += Number(nanoseconds) / 1e6;
    } catch {
      // Not Linux, or a kernel without scheduler statistics.
    }
  }
  return sum;
}
