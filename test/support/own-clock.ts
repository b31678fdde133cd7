/** Measures time without the part that a process spent waiting for a CPU. */
import { readFileSync } from "node:fs";

/** A clock that stands still while a process, this one unless named, waits for a processor. */
export function ownClockMs(pid = process.pid): number {
  return performance.now() - waitedMs([pid]);
}

/**
 * How long main threads were ready to run and waited for a processor, in ms since each began; 0 where
 * nobody says, and for a process that has ended.
 */
export function waitedMs(pids: readonly number[]): number {
  let sum = 0;
  for (const pid of pids) {
    try {
      const [, nanoseconds] = readFileSync(`/proc/${pid}/schedstat`, "latin1").split(" ");
      sum += Number(nanoseconds) / 1e6;
    } catch {
      // No Linux, or a kernel that does not count.
    }
  }
  return sum;
}
