/**
 * Retries an attempt that a busy machine has made inconclusive. For example, a server with an idle timeout of
 * one second is right to disconnect a test process that got no CPU for two seconds.
 */
import { setTimeout as sleep } from "node:timers/promises";

const ATTEMPTS_MAX = 20;

/** Repeats `attempt` until it returns a result other than null, which means inconclusive. */
export async function undisturbed<T>(attempt: () => Promise<T | null>): Promise<T> {
  for (let count = 0; count < ATTEMPTS_MAX; count += 1) {
    const result = await attempt();
    if (result !== null) return result;
  }
  throw new Error(`the machine was too busy to tell, ${ATTEMPTS_MAX} times in a row`);
}

/** Repeats `act` while `goesOn` is true. Returns the longest time between two completions. */
export async function regularly(
  everyMs: number,
  goesOn: () => boolean,
  act: () => Promise<unknown>,
): Promise<number> {
  let longestMs = 0;
  let lastMs = performance.now();
  while (goesOn()) {
    await act();
    const nowMs = performance.now();
    longestMs = Math.max(longestMs, nowMs - lastMs);
    lastMs = nowMs;
    await sleep(everyMs);
  }
  return longestMs;
}
