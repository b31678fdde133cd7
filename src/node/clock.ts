/** The production implementations of the clock and scheduler interfaces. */
import { uptime } from "node:os";
import { performance } from "node:perf_hooks";
import type { Clock, Scheduler } from "../base/ports.ts";
import { SuspendAwareClock } from "../base/scheduling/suspend-aware-clock.ts";

export const systemClock: Clock = new SuspendAwareClock({
  monotonicMs: () => performance.now(),
  wallMs: () => Date.now(),
  // On other systems, the monotonic clock keeps running while the machine is suspended.
  uptimeMs: () => (process.platform === "linux" ? uptime() * 1000 : performance.now()),
});

/** Returns the CPU time that all threads of this process have used. */
export function processCpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

/** Returns the time in which the event loop has not been idle. Unlike CPU time, it includes waits for a CPU quota. */
export function eventLoopBusyMs(): number {
  return performance.eventLoopUtilization().active;
}

/** The longest delay of a Node timer, 24.8 days. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** `defer` runs in the check phase, when all sockets that had input in this event loop iteration have been read. */
export const systemScheduler: Scheduler = {
  defer: (task) => {
    setImmediate(task);
  },
  after: (delayMs, task) => {
    const startedAtMs = performance.now();
    // Node treats a delay above the maximum as 1 ms, so a long delay is split into several timers.
    const next = (leftMs: number): NodeJS.Timeout =>
      setTimeout(
        () => {
          const stillMs = delayMs - (performance.now() - startedAtMs);
          if (leftMs > TIMER_MS_MAX && stillMs > 0) timer = next(stillMs);
          else task();
        },
        Math.min(leftMs, TIMER_MS_MAX),
      );
    let timer = next(delayMs);
    return () => {
      clearTimeout(timer);
    };
  },
};
