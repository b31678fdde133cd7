/** The client's error policy: every failed attempt is classified here, and nowhere else. */
import {
  DeadlockError,
  LimitDiffersError,
  QueueFullError,
  RefusedError,
  UnavailableError,
  WrongModeError,
} from "../errors.ts";

/** An error reply. */
export class ServerError extends Error {
  override readonly name = "ServerError";
  /** True for WRONGCLUSTER while another configured address may belong to the right cluster. */
  readonly isMisdirected: boolean;

  constructor(message: string, isMisdirected = false) {
    super(message);
    this.isMisdirected = isMisdirected;
  }
}

/** The connection could not be opened, was closed, or timed out. */
export class NoAnswer extends Error {
  override readonly name = "NoAnswer";
  /** True if the request may have reached the node. */
  readonly sent: boolean;

  constructor(message: string, sent: boolean) {
    super(message);
    this.sent = sent;
  }
}

/** The node may be dead, or only slow. */
export class TimedOut extends NoAnswer {}

/** Callers see an ordinary `RefusedError`. */
class RateLimitError extends RefusedError {}

export interface Failure {
  /**
   * - `never`: the same request would fail again.
   * - `now`: a request with a higher number overtook this one.
   * - `later`: the node works, but the tenant has exceeded its rate limit.
   * - `elsewhere`: the node is down, stopping, overloaded or has no majority.
   */
  readonly retry: "never" | "now" | "later" | "elsewhere";
  /** The delay that the server asks for. */
  readonly afterMs: number;
  /** True if the request may have taken effect. */
  readonly mayHaveRun: boolean;
  /** The first word of an error reply, or an empty string. */
  readonly code: string;
  readonly message: string;
}

const NODE_FAILURES = new Set(["TRYAGAIN", "CLUSTERDOWN", "UNKNOWN", "MISCONF", "LOADING"]);

/** Other QUOTA errors, such as too many locks, do not end after a known time. */
const RATE_LIMIT = /^QUOTA .* come back in (\d+) ms$/;

const SESSION_ENDING = /^TRYAGAIN the lock is bound to a disconnected session/;

const INTERRUPTED_WAIT = /^UNKNOWN [^:]*: the (node is stopping|wait was interrupted)/;

/** The errors of OpenSSL and Node.js for a rejected certificate or protocol. */
const TLS_REJECTION =
  /[ :]certificate\b(?![.:-])|:wrong version number:|alert (protocol version|unknown ca)/;

export function classify(thrown: unknown): Failure {
  const message = thrown instanceof Error ? thrown.message : "";
  const final = { retry: "never", afterMs: 0, mayHaveRun: false, code: "", message } as const;
  if (thrown instanceof NoAnswer) return { ...final, retry: "elsewhere", mayHaveRun: thrown.sent };
  if (!(thrown instanceof ServerError)) return final;
  const [code = ""] = message.split(" ", 1);
  if (code === "STALE") return { ...final, code, retry: "now" };
  const [, afterMs] = RATE_LIMIT.exec(message) ?? [];
  if (afterMs !== undefined) return { ...final, code, retry: "later", afterMs: Number(afterMs) };
  const isOfNode =
    NODE_FAILURES.has(code) || thrown.isMisdirected || /max number of clients/i.test(message);
  return {
    ...final,
    code,
    retry: isOfNode ? "elsewhere" : "never",
    mayHaveRun: code === "UNKNOWN",
  };
}

/** True if the request may have waited in a queue, so that the failure does not show an outage. */
export function mayHaveWaited({ code, message, mayHaveRun }: Failure): boolean {
  return code === "" ? mayHaveRun : code === "TRYAGAIN" || INTERRUPTED_WAIT.test(message);
}

/** True if a bound lock ends within the grace period unless its session is resumed. */
export function isSessionEnding(thrown: unknown): boolean {
  return thrown instanceof ServerError && SESSION_ENDING.test(thrown.message);
}

/** Converts a failure that must not be retried to the error that the caller receives. */
export function finalError(thrown: unknown, doing: string, keys: readonly string[]): unknown {
  if (!(thrown instanceof ServerError)) return thrown;
  const { code, message } = classify(thrown);
  switch (code) {
    case "DEADLOCK":
      return new DeadlockError(keys, message.slice("DEADLOCK ".length).split(" -> "));
    case "QUEUEFULL":
      return new QueueFullError(keys, message);
    case "WRONGTYPE":
      return new WrongModeError(keys, message);
    case "LIMITDIFFERS":
      return new LimitDiffersError(keys, message);
    default:
      return new RefusedError(doing, message);
  }
}

/** Returns the error for a request that ran out of time. `doubt` is true if any attempt may have taken effect. */
export function timeoutError(last: Failure, doing: string, doubt: boolean): Error {
  if (last.retry === "later" && !doubt) return new RateLimitError(doing, last.message);
  return new UnavailableError(doing, { said: last.message });
}

/** True if the TLS settings of the client and one node do not match. Another node may still accept the client. */
export function isTlsRejection(thrown: unknown): boolean {
  return thrown instanceof NoAnswer && TLS_REJECTION.test(thrown.message);
}

/** True for the errors of {@link timeoutError}, after which a later request may succeed. */
export function isTemporary(thrown: unknown): boolean {
  return thrown instanceof UnavailableError || thrown instanceof RateLimitError;
}
