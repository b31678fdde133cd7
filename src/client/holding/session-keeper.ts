/**
 * Keeps the session of a bound lock, and resumes it on another node if its connection fails.
 *
 * [L19] The client treats the session like a lease. A successful LOCK.CHECK promises one grace period, counted from the
 * time at which it was sent. Nothing else does, because a node that is cut off keeps its connections open.
 */
import { UNREPORTED_SESSION_GRACE_MS } from "../../base/limits.ts";
import type { Acquisition } from "../acquiring/acquisition.ts";
import { Alarm, pause } from "../clock.ts";
import type { LossReason } from "../errors.ts";
import { classify, isSessionEnding } from "../requests/failures.ts";
import { localDeadlineMs } from "./lease.ts";
import type { RawReply } from "../connections/link.ts";
import { readNumber } from "../requests/replies.ts";
import { LinkedAbort, whenAborted } from "../signals.ts";
import type { Tools } from "../tools.ts";
import type { WaitLine } from "../requests/wait-line.ts";

interface Session {
  readonly line: WaitLine;
  readonly lost: (reason: LossReason) => void;
}

type Call = (args: readonly string[]) => Promise<RawReply>;

const RETRY_MS = 20;

/** Frequent checks leave most of the grace period for a pause or a failover. */
const CHECKS_PER_GRACE = 6;

export class SessionKeeper {
  /** Resolves when the session has been confirmed for the first time, or is lost. */
  readonly confirmed: Promise<void>;
  readonly #tools: Tools;
  readonly #acquisition: Acquisition;
  readonly #session: Session;
  readonly #stop = new AbortController();
  readonly #end: Alarm;
  #endMs: number;
  /** The grace period that the session's node has last reported. */
  #graceMs: number;
  /** False once the session's current node has rejected the question. */
  #reportsGrace = true;
  /** When the latest successful check was sent. */
  #checkedMs = -Infinity;

  constructor(acquisition: Acquisition, session: Session) {
    const { clock, settings } = acquisition.tools;
    this.#tools = acquisition.tools;
    this.#acquisition = acquisition;
    this.#session = session;
    this.#graceMs = Math.min(settings.sessionGraceMs, UNREPORTED_SESSION_GRACE_MS);
    // Until the first confirmation, this is only a timeout: the program has not received the lock yet.
    this.#endMs = clock.nowMs() + settings.requestTimeoutMs;
    this.#end = new Alarm(clock, () => this.#lose("session-over"));
    this.#end.set(this.#endMs);
    this.confirmed = new Promise((resolve) => {
      whenAborted(this.#stop.signal, resolve);
      void this.#checkOnSession(resolve);
    });
    void this.confirmed.then(async () => this.#checkElsewhere());
  }

  remainingMs(): number {
    return Math.max(0, this.#endMs - this.#tools.clock.nowMs());
  }

  /** Reports the loss if the grace period is over, even if its timer has not fired yet. */
  check(): void {
    if (this.remainingMs() === 0) this.#lose("session-over");
  }

  /** Returns the session's connection to the pool. Call it only after the release of the lock is confirmed. */
  stop(): void {
    if (this.#stop.signal.aborted) return;
    this.#stop.abort();
    this.#end.clear();
    this.#tools.lines.give(this.#session.line);
  }

  /** Closes the session's connection, so that the cluster frees the lock after the grace period. */
  endSession(): void {
    if (!this.#stop.signal.aborted) this.#session.line.close();
    this.stop();
  }

  get #intervalMs(): number {
    const { attemptTimeoutMs } = this.#tools.settings;
    return Math.max(RETRY_MS, Math.min(this.#graceMs / CHECKS_PER_GRACE, attemptTimeoutMs / 3));
  }

  /** Checks on the session's own connection. A failure closes it, and the next round resumes the session elsewhere. */
  async #checkOnSession(onConfirmed: () => void): Promise<void> {
    const { clock, dialer } = this.#tools;
    const { line } = this.#session;
    while (!this.#isStopped()) {
      let pauseMs = Infinity;
      try {
        if (await this.#connectAndCheck()) onConfirmed();
      } catch (thrown) {
        const failure = classify(thrown);
        if (failure.retry === "never") this.#lose("session-over");
        // Trying the next node is urgent, so there is no backoff.
        pauseMs = Math.max(RETRY_MS, dialer.pauseMs(0, failure));
      }
      const wake = new LinkedAbort(this.#stop.signal, line.disconnected);
      await pause(clock, Math.min(pauseMs, this.#intervalMs), wake.signal);
      wake.unlink();
    }
  }

  /** Returns true if the program may rely on the lock. */
  async #connectAndCheck(): Promise<boolean> {
    const { clock } = this.#tools;
    const { line } = this.#session;
    const how = await line.connect();
    if (how === "new") this.#lose("session-over");
    if (this.#isStopped()) return false;
    if (how === "resumed") this.#reportsGrace = true;
    const call: Call = async (args) => line.call(args, line.timeoutMs);
    const sentMs = clock.nowMs();
    const [graceMs, replies] = await Promise.all([this.#askGrace(call), this.#checkTokens(call)]);
    if (this.#isStopped()) return false;
    line.resetTimeout(clock.nowMs() - sentMs);
    this.#graceMs = Math.min(graceMs, this.#tools.settings.sessionGraceMs);
    // A first check that a failover has delayed promises too little to start the work.
    const isFirst = this.#checkedMs === -Infinity;
    const isSpent = this.#graceMs > 0 && clock.nowMs() - sentMs > this.#graceMs / 2;
    if (isFirst && isSpent && !replies.includes(0)) return false;
    this.#count(replies, sentMs);
    return true;
  }

  /** While the session's connection is slow, checks at any node. The cluster keeps the session of a silent node for a while. */
  async #checkElsewhere(): Promise<void> {
    const { clock, requester } = this.#tools;
    const { signal } = this.#stop;
    const { keys } = this.#acquisition;
    while (!this.#isStopped()) {
      await pause(clock, this.#intervalMs, signal);
      if (this.#isStopped() || clock.nowMs() - this.#checkedMs < this.#graceMs / 3) continue;
      const sentMs = clock.nowMs();
      const options = { keys, signal, attemptMs: this.#intervalMs, timeoutMs: this.remainingMs() };
      const answer = await requester
        .send("checking", async (call) => this.#checkTokens(call).catch(nullIfEnding), options)
        .catch(() => null);
      if (Array.isArray(answer?.reply)) this.#count(answer.reply, sentMs);
    }
  }

  /** Asks with every check, because the operator may change the setting. */
  async #askGrace(call: Call): Promise<number> {
    try {
      if (this.#reportsGrace)
        return readNumber("LOCK.SESSION", await call(["LOCK.SESSION", "GRACE"]));
    } catch (thrown) {
      if (classify(thrown).retry !== "never") throw thrown;
      this.#reportsGrace = false;
    }
    return UNREPORTED_SESSION_GRACE_MS;
  }

  async #checkTokens(call: Call): Promise<RawReply[]> {
    const acquisition = this.#acquisition;
    return Promise.all(
      acquisition.keys.map(async (key) =>
        call(["LOCK.CHECK", key, String(acquisition.token(key))]),
      ),
    );
  }

  /** Counts the replies to the checks that were sent at `sentMs`. */
  #count(replies: readonly RawReply[], sentMs: number): void {
    this.check();
    if (replies.some((reply) => reply !== 1)) this.#lose("not-holder");
    if (this.#isStopped()) return;
    this.#checkedMs = Math.max(this.#checkedMs, sentMs);
    const span = { sentMs: this.#checkedMs, remainingMs: this.#graceMs };
    this.#endMs = localDeadlineMs(span, this.#tools.settings.driftRatio);
    this.#end.set(this.#endMs);
    this.check();
  }

  #isStopped(): boolean {
    return this.#stop.signal.aborted;
  }

  #lose(reason: LossReason): void {
    if (this.#isStopped()) return;
    this.#endMs = -Infinity;
    this.endSession();
    this.#session.lost(reason);
  }
}

/** The node works, so the client must not leave it. Only resuming the session helps. */
function nullIfEnding(thrown: unknown): null {
  if (isSessionEnding(thrown)) return null;
  throw thrown;
}
