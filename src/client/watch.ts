/** Watches a lock and yields its state whenever it changes. A slow consumer may skip intermediate states. */
import { sendBlocking } from "./requests/blocking-request.ts";
import { readWatch, type LockInfo } from "./requests/replies.ts";
import { LinkedAbort } from "./signals.ts";
import type { Tools } from "./tools.ts";

/** One state of a watched lock. */
export interface LockState {
  /** Increases with each change. Pass it as {@link WatchOptions.after} to continue watching. */
  readonly version: string;
  /** Null if the lock has no holder or waiter. */
  readonly info: LockInfo | null;
}

/** The options of `client.watch()`. */
export interface WatchOptions {
  /** Ends the iteration, which then throws the signal's reason. */
  readonly signal?: AbortSignal;
  /** Yields only states that are newer than this version. @default start with the current state */
  readonly after?: string;
}

/**
 * How long one request waits for a change, as a multiple of `attemptTimeoutMs`. Only the end of a round reveals a
 * connection that was silently dropped.
 */
const ROUND_TIMEOUTS = 2;
const ROUND_MS_MAX = 30_000;

export async function* watch(
  tools: Tools,
  key: string,
  { signal, after = "0" }: WatchOptions,
): AsyncGenerator<LockState, never> {
  const line = await tools.lines.take(key, `watch ${key}`, signal);
  const stop = new LinkedAbort(signal, tools.closing);
  const roundMs = Math.min(ROUND_MS_MAX, ROUND_TIMEOUTS * tools.settings.attemptTimeoutMs);
  try {
    for (let version = after; ;) {
      const args = ["LOCK.WATCH", key, version, "WAIT", String(roundMs)];
      const { reply } = await sendBlocking(tools, line, {
        ...{ verb: "watching", keys: [key], owner: null, endMs: Infinity, roundMs },
        command: () => async (call) => call(args),
        signal: stop.signal,
      });
      line.resetTimeout();
      const state = readWatch(reply);
      if (state === null) continue;
      ({ version } = state);
      yield state;
    }
  } finally {
    stop.unlink();
    tools.lines.give(line);
  }
}
