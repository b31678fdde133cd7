/** Runs a callback repeatedly at a fixed interval, using the injected scheduler. */
import type { Millis } from "../ids.ts";
import type { Scheduler } from "../ports.ts";

/**
 * Runs `task` every `everyMs`, and returns a function that stops it. Missed ticks are not repeated, so a node
 * that was paused does not conclude that its peers have timed out.
 */
export function startTicker(scheduler: Scheduler, everyMs: Millis, task: () => void): () => void {
  const tick = (): void => {
    cancel = scheduler.after(everyMs, tick);
    task();
  };
  let cancel = scheduler.after(everyMs, tick);
  return () => {
    cancel();
  };
}
