/** Sends a blocking command on a dedicated connection, and continues it on another node if its node fails. */
import { pause, settlesWithin } from "../clock.ts";
import { quoted } from "../errors.ts";
import { classify, finalError, mayHaveWaited, timeoutError } from "./failures.ts";
import type { Command, TimedReply } from "./attempts.ts";
import { unlessAborted } from "../signals.ts";
import type { Tools } from "../tools.ts";
import type { WaitLine } from "./wait-line.ts";

export interface BlockingRequest {
  /** Describes the request in errors, such as `watching`. */
  readonly verb: string;
  readonly keys: readonly string[];
  /** The owner that joins the lock's queue, or null for a watch. */
  readonly owner: string | null;
  /** When the wait ends. Null for a request that needs a session but does not wait. */
  readonly endMs: number | null;
  /** The longest time that one attempt may block. */
  readonly roundMs: number;
  readonly command: (waitMs: number) => Command;
  readonly signal: AbortSignal;
}

/** Most locks are free, so the checks of the node and the queue start only after this time. */
const UNCHECKED_MS = 50;

/**
 * Returns the first reply, or nil if the wait ends during a failover. Throws `UnavailableError` if no node has accepted
 * the connection's lock session for `requestTimeoutMs`. Time spent waiting at a node does not count towards that limit.
 */
export async function sendBlocking(
  { clock, dialer, nodes, queues, settings }: Tools,
  line: WaitLine,
  { verb, keys, owner, endMs, roundMs, command, signal }: BlockingRequest,
): Promise<TimedReply> {
  const { attemptTimeoutMs, requestTimeoutMs } = settings;
  const giveUpMs = endMs ?? clock.nowMs() + requestTimeoutMs;
  let outageSinceMs: number | null = null;
  for (let attempt = 0; ; attempt += 1) {
    let sentMs = Infinity;
    try {
      signal.throwIfAborted();
      await unlessAborted(line.connect(), signal);
      outageSinceMs = null;
      sentMs = clock.nowMs();
      const waitMs = Math.min(roundMs, Math.max(0, Math.ceil((endMs ?? sentMs) - sentMs)));
      // The group's clock stops during a failover, so a queued request may end much later than `waitMs`.
      const timeoutMs = waitMs + (owner === null ? line.timeoutMs : requestTimeoutMs);
      const sent = unlessAborted(
        command(waitMs)((args) => line.call(args, timeoutMs)),
        signal,
      );
      if (await settlesWithin(clock, sent, UNCHECKED_MS)) return { sentMs, reply: await sent };
      const reply = await nodes.during(
        line,
        owner === null ? sent : queues.during(line, owner, sent),
      );
      return { sentMs, reply };
    } catch (thrown) {
      const failure = classify(thrown);
      const doing = `${verb} ${quoted(keys)}`;
      if (failure.retry === "never") throw finalError(thrown, doing, keys);
      const nowMs = clock.nowMs();
      outageSinceMs = failure.retry === "elsewhere" ? (outageSinceMs ?? nowMs) : null;
      if (nowMs >= (endMs ?? Infinity) && mayHaveWaited(failure)) return { sentMs, reply: null };
      const limitMs = Math.min(giveUpMs, (outageSinceMs ?? Infinity) + requestTimeoutMs);
      if (nowMs >= limitMs || dialer.isMisconfigured(attempt)) {
        throw timeoutError(failure, doing, false);
      }
      // After a long wait, retry immediately to keep the queue position.
      if (nowMs - sentMs > attemptTimeoutMs) attempt = 0;
      await pause(clock, Math.min(dialer.pauseMs(attempt, failure), giveUpMs - nowMs), signal);
    }
  }
}
