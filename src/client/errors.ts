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

/** A code of {@link PaxlockError}, for a `switch`. */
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

/** Every error that this client makes by itself. */
export class PaxlockError extends Error {
  override readonly name: string = "PaxlockError";
  /** Stable; the message may change. */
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

/** Somebody else holds the lock, and the time to wait is over. Nothing is held, nothing waits. */
export class NotAcquiredError extends PaxlockError {
  override readonly name = "NotAcquiredError";
  readonly keys: readonly string[];
  /** How long was waited, in ms. */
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
 * Why a lock is held no more.
 *
 * `lease-over`: no renewal got through before the end of the lease by this process's own clock ·
 * `broken`: somebody took it away, by LOCK.BREAK or by writing over it · `not-holder`: the cluster
 * says that it is held no more, and no message has told why; somebody may have released it ·
 * `session-over`: a bound lock whose connection was away for longer than the session's grace ·
 * `client-closed`: `close()` of the client released it · `resigned`: the leader itself stepped down.
 */
export type LossReason =
  | "lease-over"
  | "broken"
  | "not-holder"
  | "session-over"
  | "client-closed"
  | "resigned";

const LOSS_TEXT: Readonly<Record<LossReason, string>> = {
  "lease-over": "it could not be renewed before its lease ended",
  broken: "it was broken",
  "not-holder": "it was broken, released or overwritten, or it expired",
  "session-over": "its connection was down for longer than the session's grace period",
  "client-closed": "the client was closed",
  resigned: "the leader resigned",
};

/** The lock is not held any more, or may not be: the reason of a lock's `signal`. */
export class LockLostError extends PaxlockError {
  override readonly name = "LockLostError";
  readonly keys: readonly string[];
  readonly reason: LossReason;
  /** The reason that was given for breaking the lock; empty for none. */
  readonly said: string;
  /** For how long its lease had been over when that was noticed, in ms: while the machine was suspended, say. */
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

/** Somebody asks for the lock back, which is still held: the reason of a lock's `revoked`. */
export class RevokedError extends PaxlockError {
  override readonly name = "RevokedError";
  readonly key: string;
  /** The reason that was given for asking the lock back; empty for none. */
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

/** Owners waited for one another in a ring, and this wait was ended so that the others go on. */
export class DeadlockError extends PaxlockError {
  override readonly name = "DeadlockError";
  /** The owners of the ring, this one first and last, as the cluster found them. */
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

/** As many wait for the lock as its options, or the server's bounds, allow. */
export class QueueFullError extends PaxlockError {
  override readonly name = "QueueFullError";

  constructor(keys: readonly string[], said: string) {
    super("QUEUE_FULL", {
      message: `the queue of ${quoted(keys)} is full (${said})`,
      advice: "try again later, or raise the lock's maxWaiters",
    });
  }
}

/** The key is held or waited for in a mode that does not go with the one asked for. */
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

/** No node could be reached, or none had a majority behind it. It is not known who holds what. */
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

/** The server does not take the request: wrong password, wrong argument, a bound. */
export class RefusedError extends PaxlockError {
  override readonly name = "RefusedError";
  /** The first word of the server's answer, such as `NOAUTH`. */
  readonly serverCode: string;

  constructor(doing: string, said: string) {
    super("REFUSED", {
      message: `${doing} was rejected: ${said}`,
      advice: adviceFor(said),
    });
    this.serverCode = said.split(" ", 1)[0] ?? "";
  }
}

/**
 * There is no place in the line for a connection to wait on, or none was free in time for a bound lock;
 * waits, bound locks and watches have one each. Nothing is held, nothing waits.
 */
export class TooManyWaitsError extends PaxlockError {
  override readonly name = "TooManyWaitsError";

  constructor(bound: number) {
    super("TOO_MANY_WAITS", {
      message: `too many concurrent waits: all wait connections are in use (limit ${bound})`,
      advice: "wait for, bind or watch fewer locks at once, or raise maxWaitConnections",
    });
  }
}

/** The client was closed, before or meanwhile. */
export class ClientClosedError extends PaxlockError {
  override readonly name = "ClientClosedError";

  constructor() {
    super("CLIENT_CLOSED", {
      message: "the client is closed",
      advice: "create a new client with createClient",
    });
  }
}

/** Keys as messages name them. */
export function quoted(keys: readonly string[]): string {
  return keys.map((key) => JSON.stringify(key)).join(", ");
}

function inBrackets(said: string): string {
  return said === "" ? "" : ` (${said})`;
}

function adviceFor(said: string): string {
  if (/^(NOAUTH|WRONGPASS) /.test(said)) return "pass the correct password to createClient";
  if (said.startsWith("WRONGCLUSTER ")) return "list the nodes of that cluster in addresses";
  if (said.startsWith("OOM ")) return "wait until locks are freed";
  return /unknown command/i.test(said)
    ? "check that addresses lists Paxlock nodes of this version"
    : "correct the request as the error describes";
}
