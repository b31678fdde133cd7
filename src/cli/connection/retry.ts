/** The loop in which CLI commands poll the cluster and retry transient failures. */
import { setTimeout as sleep } from "node:timers/promises";
import { CommandFailed, EXIT, Unavailable } from "../output/complain.ts";
import { stopSignal, unlessStopped } from "../unless-stopped.ts";

/** How long a command waits for an unavailable cluster. It covers a failover or a restart. */
export const RETRY_LIMIT_MS = 30_000;

/** A step returns this to be run again, although it has not failed. */
export const PENDING = Symbol("pending");
export type Pending = typeof PENDING;

/** Decides when to give up. */
export interface RetryLimit {
  /** Call it once for each failure. */
  allowsRetry(): boolean;
  /** Call it after progress. */
  reset(): void;
}

/** Allows retries for `ms`, counted from now and again from each reset. */
export function timeSinceProgress(ms = RETRY_LIMIT_MS): RetryLimit {
  let startMs = performance.now();
  return {
    allowsRetry: () => performance.now() - startMs <= ms,
    reset: () => void (startMs = performance.now()),
  };
}

/** Allows retries for `ms` after the first failure. Use it for steps that may themselves take longer than that. */
export function timeSinceFailure(ms = RETRY_LIMIT_MS): RetryLimit {
  let startMs: number | null = null;
  return {
    allowsRetry: () => performance.now() - (startMs ??= performance.now()) <= ms,
    reset: () => void (startMs = null),
  };
}

export function retryCount(max: number): RetryLimit {
  let failures = 0;
  return { allowsRetry: () => (failures += 1) <= max, reset: () => void (failures = 0) };
}

interface Schedule {
  readonly pauseMs: number | (() => number);
  /** Enables retries after `Unavailable`. The failed step may have taken effect, so it must be idempotent. */
  readonly limit?: RetryLimit;
  /** Runs after a failure that will be retried, before the pause. It may throw to give up. */
  readonly onRetry?: (failure: Unavailable) => Promise<void> | void;
  /** Ends the loop between two steps, with the exit code of an interrupted command. */
  readonly signal?: AbortSignal;
}

/** Runs `step` until it returns a result. Rejects with the last failure once the limit is reached. */
export async function repeat<Result>(
  step: () => Promise<Result | Pending>,
  { pauseMs, limit, onRetry, signal }: Schedule,
): Promise<Result> {
  for (;;) {
    try {
      const result = await step();
      if (result !== PENDING) return result;
      limit?.reset();
    } catch (thrown) {
      if (!(thrown instanceof Unavailable) || limit?.allowsRetry() !== true) throw thrown;
      if (signal?.aborted !== true) await onRetry?.(thrown);
    }
    await sleep(typeof pauseMs === "number" ? pauseMs : pauseMs(), null, { signal }).catch(() => {
      throw new CommandFailed("interrupted", EXIT.interrupted);
    });
  }
}

interface Following {
  readonly pauseMs: number;
  /** Tells the user how to continue. */
  readonly hint: string;
  /** The message after Ctrl-C. */
  readonly interrupted?: string;
}

/** Repeats an idempotent step of work that continues in the cluster. Ctrl-C ends the command, even during a step. */
export async function follow<Result>(
  step: () => Promise<Result | Pending>,
  { pauseMs, hint, interrupted = `interrupted; ${hint}` }: Following,
): Promise<Result> {
  const signal = stopSignal();
  const work = repeat(step, { pauseMs, signal, limit: timeSinceProgress() }).then(
    (result) => ({ result }),
    (thrown: unknown) => {
      throw thrown instanceof Unavailable ? new Unavailable(`${thrown.message}; ${hint}`) : thrown;
    },
  );
  const outcome = await unlessStopped(work, signal);
  if (outcome === null) throw new CommandFailed(interrupted, EXIT.interrupted);
  return outcome.result;
}

/** Runs `show` periodically until Ctrl-C, which is the normal end of a `--watch`. */
export async function untilStopped(
  pauseMs: number,
  show: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const signal = stopSignal();
  try {
    await repeat(() => show(signal).then(() => PENDING), { pauseMs, signal });
  } catch (thrown) {
    if (!(thrown instanceof CommandFailed && signal.aborted)) throw thrown;
  }
}
