/**
 * Decides which attempts block under `--nx-wait yes`, and keeps the places of the others.
 *
 * Places alone make the queue fair. Blocking only shortens a handoff, and occupies a connection that the holder may need
 * for its unlock. An attempt therefore blocks only if its turn is near and its connection does not appear to be shared.
 */
import type { Millis } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import { isError } from "../base/reply.ts";
import type { RoutedSink } from "./lane.ts";
import type { LockService } from "./lock-service.ts";
import type { NxAttempt } from "./nx-wait.ts";
import { groupOfAttempt, NxWait } from "./nx-wait.ts";

/**
 * A connection counts as shared by several workers for this long after the last sign of sharing. They all retry within
 * this time.
 */
const SHARED_FOR_MS: Millis = 2_000;

/** The longest time for which an update of a client's queue position waits to share a log entry with another write. */
const PLACE_DELAY_MS: Millis = 10;

/** Records the recent attempts on one connection, to detect whether several workers share it. */
export class ConnectionUse {
  failedAtMs: Millis = -Infinity;
  sharedUntilMs: Millis = -Infinity;
  /** The value of the last attempt that got its lock. */
  grantedValue: string | null = null;

  /** Call this with the final reply to each attempt. */
  record(attempt: NxAttempt, reply: Reply, nowMs: Millis): void {
    if (reply === attempt.busy) this.failedAtMs = nowMs;
    else if (!isError(reply)) this.grantedValue = attempt.value;
  }
}

export class NxShortWaits {
  readonly #locks: LockService;
  readonly #delayed: { readonly wait: NxWait; readonly address: string }[] = [];
  #cancelTimer: (() => void) | null = null;

  constructor(locks: LockService) {
    this.#locks = locks;
  }

  /**
   * Returns the time for which an attempt that has found its lock taken should block, or 0. Its command arrived at the
   * monotonic time `startedAtMs`, and its reply is due `limitMs` later.
   */
  waitMs(attempt: NxAttempt, use: ConnectionUse, startedAtMs: Millis, limitMs: Millis): Millis {
    const { context } = this.#locks;
    const { db, keys, value } = attempt;
    const { failedAtMs, grantedValue } = use;
    const nowMs = context.clock.monotonicMs();
    const places = groupOfAttempt(context, attempt).hosted?.places;
    // Either another worker made this attempt, or the client retries so quickly that it gains nothing from blocking.
    const followsFailure = startedAtMs - failedAtMs < limitMs;
    const servesHolder =
      grantedValue !== null && keys.some((key) => places?.isHeldBy(db, key, grantedValue) === true);
    if (followsFailure || servesHolder) use.sharedUntilMs = nowMs + SHARED_FOR_MS;
    if (nowMs < use.sharedUntilMs) return 0;
    // The command has taken one commit, and the end of the wait takes another.
    const waitMs = Math.max(0, Math.floor(limitMs - 2 * (nowMs - startedAtMs)));
    return keys.every((key) => places?.isTurnNear(db, key, value, waitMs) ?? true) ? waitMs : 0;
  }

  /**
   * Keeps the queue position of an attempt that does not block. The update is delayed until {@link flush}, because the
   * connection's next command would otherwise wait for two fsyncs in a row.
   */
  keepPlace(attempt: NxAttempt, sink: RoutedSink, address: string): void {
    this.#delayed.push({ wait: new NxWait(this.#locks, attempt, sink), address });
    this.#cancelTimer ??= this.#locks.context.scheduler.after(PLACE_DELAY_MS, () => this.flush());
  }

  /** Sends the delayed updates. Call this before sending a client's write, so that they share its log entry. */
  flush(): void {
    if (this.#cancelTimer === null) return;
    this.#cancelTimer();
    this.#cancelTimer = null;
    for (const { wait, address } of this.#delayed.splice(0)) wait.start(0, address);
  }
}
