/** Runs a callback repeatedly at a fixed interval, using the injected scheduler. */
import type { Millis } from "./ids.ts";
import type { Scheduler } from "./ports.ts";

/**
 * Runs `task` again and again; returns a function that ends that. A late tick is one tick: a node that was paused
 * must not believe that all others fell silent.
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
