/** Measures time without the part that a process spent waiting for a CPU. */
import { readFileSync } from "node:fs";
import { constants, getPriority } from "node:os";

/**
 * A clock that stops while a process (by default, this one) waits for a CPU. At the lowest priority, it also stops
 * while a child process waits, because the child inherits that priority and may get no CPU for minutes. Time in which
 * both wait is subtracted twice, so a hang of both may be detected only when a core becomes free.
 */
export function ownClockMs(pid = process.pid): number {
  return performance.now() - waitedMs([pid]) - childrenWaitedMs(pid);
}

/** The last sample of each parent. The total keeps the waits of exited children, or the clock would jump forward. */
const samples = new Map<number, { totalMs: number; byChild: ReadonlyMap<number, number> }>();

function childrenWaitedMs(pid: number): number {
  const last = samples.get(pid);
  const byChild = new Map(backgroundChildren(pid).map((child) => [child, waitedMs([child])]));
  const addedMs = [...byChild].map(([child, ms]) => ms - (last?.byChild.get(child) ?? 0));
  // The waits of several children may overlap.
  const totalMs = (last?.totalMs ?? 0) + Math.max(0, ...addedMs);
  samples.set(pid, { totalMs, byChild });
  return totalMs;
}

function backgroundChildren(pid: number): number[] {
  try {
    if (getPriority(pid) !== constants.priority.PRIORITY_LOW) return [];
    const children = readFileSync(`/proc/${pid}/task/${pid}/children`, "latin1");
    return children.split(" ").filter(Boolean).map(Number);
  } catch {
    // Not Linux, or the process has exited.
    return [];
  }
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
