/** Watches a lock and yields its state whenever it changes. A slow consumer may skip intermediate states. */
import type { Tools } from "./tools.ts";
import { manyMayListen, pause, unlessAborted } from "./clock.ts";
import { NoAnswer, type RawReply } from "./connection.ts";
import { ClientClosedError, UnavailableError } from "./errors.ts";
import { canPass, refusal } from "./refusals.ts";
import { readWatch, type LockInfo } from "./replies.ts";

/** A state of a lock. */
export interface LockState {
  /** Rises with each change; what {@link WatchOptions.after} takes. */
  readonly version: string;
  /** Null when nobody holds the lock or waits for it. */
  readonly info: LockInfo | null;
}

export interface WatchOptions {
  /** Ends the iteration, which then throws the reason of the signal. */
  readonly signal?: AbortSignal;
  /** Only what is newer than this version. @default the present state first */
  readonly after?: string;
}

/** How long one request waits for a change; then it is sent again. */
const ROUND_MS = 30_000;

/** The states of `key`, newest last, without end; several changes at once may be one. */
export async function* watch(
  tools: Tools,
  key: string,
  { signal, after = "0" }: WatchOptions,
): AsyncGenerator<LockState, never> {
  const { clock, dialer, lines, nodes, settings } = tools;
  const line = await lines.take(key, manyMayListen(signal));
  const doing = `watching ${JSON.stringify(key)}`;
  /** One answer, from whatever node gives it. */
  const ask = async (version: string): Promise<RawReply> => {
    const args = ["LOCK.WATCH", key, version, "WAIT", String(ROUND_MS)];
    let heardMs = clock.nowMs();
    for (let attempt = 0; ; attempt += 1) {
      signal?.throwIfAborted();
      try {
        await unlessAborted(line.connect(), signal);
        heardMs = clock.nowMs();
        const answer = line.call(args, ROUND_MS + settings.requestTimeoutMs);
        return await nodes.during(line, key, unlessAborted(answer, signal));
      } catch (thrown) {
        if (!canPass(thrown)) throw refusal(thrown, doing, [key]);
        if (dialer.closed.aborted) throw new ClientClosedError();
        if (!(thrown instanceof NoAnswer) && thrown.isMisdirected) line.turnAway(thrown.message);
        if (thrown instanceof NoAnswer && thrown.sent) heardMs = clock.nowMs();
        if (clock.nowMs() - heardMs >= settings.requestTimeoutMs) {
          throw new UnavailableError(doing, { said: thrown.message });
        }
      }
      await pause(dialer.pauseMs(attempt), signal);
    }
  };
  let version = after;
  let isIdle = true;
  try {
    for (;;) {
      isIdle = false;
      const state = readWatch(await ask(version));
      isIdle = true;
      if (state === null) continue;
      ({ version } = state);
      yield state;
    }
  } finally {
    // A request that still waits would block whatever is sent behind it.
    if (!isIdle) line.drop("is no longer used for watching");
    lines.give(line);
  }
}
