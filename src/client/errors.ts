/**
 * The errors that the client throws. Each class has a stable `code` and a message that suggests a fix.
 *
 *     PaxlockError
 *     ├─ NotAcquiredError     another owner still held the lock when the wait timed out
 *     ├─ LockLostError        the lock was acquired but may no longer be held
 *     ├─ RevokedError         the lock is still held, but another client requests its release
 *     ├─ DeadlockError        the wait was aborted to resolve a deadlock
 *     ├─ QueueFullError       the lock's queue is full
 *     ├─ WrongModeError       the key is held in another mode, or is not a lock
 *     ├─ LimitDiffersError    the semaphore exists with a different limit
 *     ├─ UnavailableError     no node responded, or the cluster has no quorum
 *     ├─ RefusedError         the server rejected the request
 *     ├─ TooManyWaitsError    the client has reached its limit of concurrent waits
 *     └─ ClientClosedError    `close()` was called
 *
 * Invalid arguments throw `TypeError` or `RangeError`. A wait that is aborted by the caller's `AbortSignal`
 * rejects with the signal's reason.
 */

/** The code of a {@link PaxlockError}. */
export type PaxlockErrorCode =
  | "NOT_ACQUIRED"
  | "LOCK_LOST"
  | "REVOKED"
  | "DEADLOCK"
  | "QUEUE_FULL"
  | "WRONG_MODE"
  | "LIMIT_DIFFERS"
  | "UNAVAILABLE"
  | "REFUSED"
  | "TOO_MANY_WAITS"
  | "CLIENT_CLOSED";

/** The base class of the client's errors. */
export class PaxlockError extends Error {
  override readonly name: string = "PaxlockError";
  /** The code is stable, while the message may change between versions. */
  readonly code: PaxlockErrorCode;
  /** The advice for the caller, in one sentence. */
  readonly advice: string;

  constructor(
    code: PaxlockErrorCode,
    text: { readonly message: string; readonly advice: string; readonly cause?: unknown },
  ) {
    const { message, advice, cause } = text;
    super(`${message}; ${advice}`, cause === undefined ? {} : { cause });
    this.code = code;
    this.advice = advice;
  }
}

/** Another owner still held the lock when the wait ended. */
export class NotAcquiredError extends PaxlockError {
  override readonly name = "NotAcquiredError";
  readonly keys: readonly string[];
  /** How long the request waited, in ms. */
  readonly waitedMs: number;

  constructor(keys: readonly string[], waitedMs: number) {
    super("NOT_ACQUIRED", {
      message: `${quoted(keys)} could not be acquired within ${Math.round(waitedMs)} ms`,
      advice: "try again later, wait longer (waitMs), or see who holds it (info, queue)",
    });
    this.keys = keys;
    this.waitedMs = waitedMs;
  }
}

/**
 * Why a lock was lost.
 *
 * - `lease-over`: no renewal succeeded before the lease expired.
 * - `broken`: another client broke or overwrote the lock.
 * - `not-holder`: the cluster no longer lists this holder, and no event gave the reason.
 * - `session-over`: the session of a bound lock could not be confirmed within its grace period.
 * - `client-closed`: `client.close()` was called.
 * - `max-hold`: the lock was held for `maxHoldMs`, and is no longer renewed.
 * - `resigned`: the leader resigned.
 */
export type LossReason =
  | "lease-over"
  | "broken"
  | "not-holder"
  | "session-over"
  | "client-closed"
  | "max-hold"
  | "resigned";

const LOSS_TEXT: Readonly<Record<LossReason, string>> = {
  "lease-over": "it could not be renewed before its lease ended",
  broken: "it was broken",
  "not-holder": "it was broken, released or overwritten, or it expired",
  "session-over": "no check succeeded within the session's grace period",
  "client-closed": "the client was closed",
  "max-hold": "it reached its maximum hold time",
  resigned: "the leader resigned",
};

/** The lock is no longer held, or may not be. This is the reason of a lock's `signal`. */
export class LockLostError extends PaxlockError {
  override readonly name = "LockLostError";
  readonly keys: readonly string[];
  readonly reason: LossReason;
  /** The reason that was given for breaking the lock, or an empty string. */
  readonly said: string;
  /** How late the expiry was noticed, in ms, for example because the machine was suspended. */
  readonly lateMs: number;

  constructor(keys: readonly string[], reason: LossReason, said = "", lateMs = 0) {
    super("LOCK_LOST", {
      message: `the lock on ${quoted(keys)} was lost: ${LOSS_TEXT[reason]}${inBrackets(said)}`,
      advice: "stop the protected work immediately, and acquire the lock again before continuing",
    });
    this.keys = keys;
    this.reason = reason;
    this.said = said;
    this.lateMs = lateMs;
  }
}

/**
 * Another client requests the release of a lock that is still held. This is the reason of a lock's `revoked` signal.
 */
export class RevokedError extends PaxlockError {
  override readonly name = "RevokedError";
  readonly key: string;
  /** The reason that was given for the request, or an empty string. */
  readonly said: string;

  constructor(key: string, said: string) {
    super("REVOKED", {
      message: `the lock on ${quoted([key])} was revoked${inBrackets(said)}`,
      advice: "finish the protected work and release the lock; it is still held until then",
    });
    this.key = key;
    this.said = said;
  }
}

/** The request was rejected because owners were waiting for each other in a cycle. */
export class DeadlockError extends PaxlockError {
  override readonly name = "DeadlockError";
  /** The owners in the cycle, starting and ending with this one. */
  readonly cycle: readonly string[];

  constructor(keys: readonly string[], cycle: readonly string[]) {
    super("DEADLOCK", {
      message: `waiting for ${quoted(keys)} would deadlock: ${cycle.join(" -> ")}`,
      advice:
        "release this owner's locks and retry; to avoid deadlocks, always acquire locks in the same order",
    });
    this.cycle = cycle;
  }
}

/** The lock's queue has reached its `maxWaiters` or the server's limit. */
export class QueueFullError extends PaxlockError {
  override readonly name = "QueueFullError";

  constructor(keys: readonly string[], said: string) {
    super("QUEUE_FULL", {
      message: `the queue of ${quoted(keys)} is full (${said})`,
      advice: "try again later, or raise the lock's maxWaiters",
    });
  }
}

/** The key is in use with an incompatible mode, or is not a lock. */
export class WrongModeError extends PaxlockError {
  override readonly name = "WrongModeError";

  constructor(keys: readonly string[], said: string) {
    super("WRONG_MODE", {
      message: `${quoted(keys)} cannot be used in this mode (${said})`,
      advice: "use a key either for exclusive and shared locks or for permits, not both",
    });
  }
}

/** The semaphore is in use with another limit. */
export class LimitDiffersError extends PaxlockError {
  override readonly name = "LimitDiffersError";

  constructor(keys: readonly string[], said: string) {
    super("LIMIT_DIFFERS", {
      message: `${quoted(keys)} has a different limit (${said})`,
      advice: "use the same limit in all clients of the semaphore, or set it with setOptions",
    });
  }
}

/** No node responded, or none could reach a majority. The request may have taken effect. */
export class UnavailableError extends PaxlockError {
  override readonly name = "UnavailableError";

  constructor(doing: string, { said, cause }: { readonly said: string; readonly cause?: unknown }) {
    super("UNAVAILABLE", {
      message: `${doing}: no node could serve the request (${said})`,
      advice: "check that a majority of the nodes is up and that addresses names them; then retry",
      ...(cause === undefined ? {} : { cause }),
    });
  }
}

/** The server rejected the request, for example because of a wrong password, an invalid argument or a limit. */
export class RefusedError extends PaxlockError {
  override readonly name = "RefusedError";
  /** The first word of the server's error, such as `NOAUTH`. */
  readonly serverCode: string;

  constructor(doing: string, said: string) {
    super("REFUSED", {
      message: `${doing} was rejected: ${said}`,
      advice: adviceFor(said),
    });
    this.serverCode = said.split(" ", 1)[0] ?? "";
  }
}

/** Too many requests are queued for a dedicated connection, or none became free in time for a bound lock. */
export class TooManyWaitsError extends PaxlockError {
  override readonly name = "TooManyWaitsError";

  constructor(bound: number) {
    super("TOO_MANY_WAITS", {
      message: `too many concurrent waits: all wait connections are in use (limit ${bound})`,
      advice: "wait for, bind or watch fewer locks at once, or raise maxWaitConnections",
    });
  }
}

/** The client was closed before or during the request. */
export class ClientClosedError extends PaxlockError {
  override readonly name = "ClientClosedError";

  constructor() {
    super("CLIENT_CLOSED", {
      message: "the client is closed",
      advice: "create a new client with createClient",
    });
  }
}

/** Formats keys for a message. */
export function quoted(keys: readonly string[]): string {
  return keys.map((key) => JSON.stringify(key)).join(", ");
}

function inBrackets(said: string): string {
  return said === "" ? "" : ` (${said})`;
}

function adviceFor(said: string): string {
  if (/^(NOAUTH|WRONGPASS) /.test(said)) return "pass the correct password to createClient";
  if (said.startsWith("WRONGCLUSTER ")) return "list the nodes of that cluster in addresses";
  if (/^QUOTA .* RATE\b/.test(said)) return "send fewer requests, or raise the tenant's RATE";
  if (said.startsWith("OOM ")) return "wait until locks are freed";
  return /unknown command/i.test(said)
    ? "check that addresses lists Paxlock nodes of this version"
    : "correct the request as the error describes";
}
