/** Waits for a condition in real time. `ClusterWorld.until` does the same in virtual time. */
import { setTimeout as sleep } from "node:timers/promises";

type Description = string | (() => string);

/** Excludes `undefined`, which would end the wait, so that a probe such as `list.find(…)` does not compile. */
export type Probed = NonNullable<unknown> | null;

/**
 * Calls `probe` until it returns something other than `false` or `null`, and returns that value. `what` describes
 * the condition in the timeout error. The limit only detects hangs, so it should be generous.
 */
export type Until = <T extends Probed>(
  what: Description,
  probe: () => T | Promise<T>,
  limitMs?: number,
) => Promise<Exclude<T, false | null>>;

/**
 * Returns {@link until} with other defaults, such as a limit that must end before a lease or the test's timeout.
 * In a long wait, the interval between probes grows to `slowestMs`.
 */
export function untilWith({
  limitMs: defaultLimitMs = 60_000,
  everyMs = 10,
  slowestMs = 0,
} = {}): Until {
  return async <T extends Probed>(
    what: Description,
    probe: () => T | Promise<T>,
    limitMs = defaultLimitMs,
  ) => {
    const startMs = performance.now();
    const pauseMs = () => Math.max(everyMs, Math.min(slowestMs, (performance.now() - startMs) / 4));
    for (const endMs = startMs + limitMs; ; await sleep(pauseMs())) {
      // The last probe starts after the limit, so a stall during a probe cannot fail the wait.
      const isLast = performance.now() > endMs;
      const found: unknown = await probe();
      if (found !== false && found !== null) return found as Exclude<T, false | null>;
      if (isLast) {
        throw new Error(`not within ${limitMs} ms: ${typeof what === "string" ? what : what()}`);
      }
    }
  };
}

export const until = untilWith();
