/**
 * Keeps the session of a bound lock alive, and resumes it on another node if the connection breaks.
 *
 * The client treats the session like a lease: after a reply, the session is valid for its grace period, counted from
 * the time that the request was sent.
 *
 * A partitioned node keeps responding even though the other nodes expire its sessions after `--session-timeout`. The
 * client therefore also sends requests that need a majority, and switches to another node when those stop succeeding.
 */
import type { Endpoint } from "../base/address.ts";
import type { Acquisition } from "./acquisition.ts";
import { Alarm, pause } from "./clock.ts";
import type { LossReason } from "./errors.ts";
import { classify, isSessionEnding, NoAnswer } from "./failures.ts";
import { localDeadlineMs } from "./lease.ts";
import type { RawReply } from "./link.ts";
import { LinkedAbort, whenAborted } from "./signals.ts";
import type { Tools } from "./tools.ts";
import type { WaitLine } from "./wait-line.ts";

interface Session {
  readonly line: WaitLine;
  /** When the granted request was sent on this line. */
  readonly sentMs: number;
  readonly lost: (reason: LossReason) => void;
}

const RETRY_MS = 20;

export class SessionKeeper {
  /** Resolves when the session has been confirmed for the first time, or is lost. */
  readonly confirmed: Promise<void>;
  readonly #tools: Tools;
  readonly #acquisition: Acquisition;
  readonly #session: Session;
  readonly #stop = new AbortController();
  readonly #end: Alarm;
  #endMs: number;
  /** When the session's node was last known to reach a majority. */
  #majorityMs: number;
  /** When the last successful check was sent. At any node, it promises a grace period. */
  #checkedMs: number;
  /** The node whose last majority check has failed or is still in flight. */
  #suspect: Endpoint | null = null;
  #checking: Endpoint | null = null;

  constructor(acquisition: Acquisition, session: Session) {
    const { clock, settings } = acquisition.tools;
    this.#tools = acquisition.tools;
    this.#acquisition = acquisition;
    this.#session = session;
    this.#majorityMs = this.#checkedMs = session.sentMs;
    // Until the first confirmation, this is only a timeout: the program has not received the lock yet.
    this.#endMs = clock.nowMs() + settings.sessionGraceMs;
    this.#end = new Alarm(clock, () => this.#lose("session-over"));
    this.#end.set(this.#endMs);
    this.confirmed = new Promise((resolve) => {
      whenAborted(this.#stop.signal, resolve);
      void this.#run(resolve);
    });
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

  async #run(onConfirmed: () => void): Promise<void> {
    const { clock, dialer, settings } = this.#tools;
    const { line } = this.#session;
    const intervalMs = Math.min(settings.sessionGraceMs, settings.attemptTimeoutMs) / 3;
    while (!this.#stop.signal.aborted) {
      let pauseMs = intervalMs;
      try {
        await this.#keepAlive();
        onConfirmed();
      } catch (thrown) {
        const failure = classify(thrown);
        if (failure.retry === "never") this.#lose("session-over");
        // Trying the next node is urgent, so there is no backoff.
        pauseMs = Math.min(intervalMs, Math.max(RETRY_MS, dialer.pauseMs(0, failure)));
      }
      const wake = new LinkedAbort(this.#stop.signal, line.disconnected);
      await pause(clock, pauseMs, wake.signal);
      wake.unlink();
    }
  }

  async #keepAlive(): Promise<void> {
    const { clock, settings } = this.#tools;
    const { line } = this.#session;
    const isStale = (): boolean => clock.nowMs() - this.#majorityMs >= settings.attemptTimeoutMs;
    if (isStale() && line.endpoint === this.#suspect) line.failOver("is cut off from the others");
    const how = await line.connect();
    if (how === "new") this.#lose("session-over");
    if (this.#stop.signal.aborted) return;
    if (how === "resumed") [this.#majorityMs, this.#suspect] = [-Infinity, null];
    const sentMs = clock.nowMs();
    if (isStale()) {
      await this.#checkTokens(async (args) => line.call(args, this.remainingMs()));
      this.#majorityMs = sentMs;
    } else {
      void this.#checkMajority();
      await line
        .call(["PING"], Math.max(settings.sessionGraceMs / 3, 10))
        .catch((thrown: unknown) => {
          // A rate limit error also proves that the connection is open.
          if (classify(thrown).retry !== "later") throw thrown;
        });
      if (this.#majorityMs === -Infinity) throw new NoAnswer("the session is ending", false);
    }
    if (this.#isStopped()) return;
    line.resetTimeout();
    this.#countFrom(sentMs);
  }

  #countFrom(sentMs: number): void {
    const { settings } = this.#tools;
    const span = { sentMs, remainingMs: settings.sessionGraceMs };
    this.#endMs = localDeadlineMs(span, settings.driftRatio);
    this.#end.set(this.#endMs);
  }

  /**
   * Checks that the node reaches a majority. Uses the shared connection, so that a slow reply cannot delay the
   * keep-alive.
   */
  async #checkMajority(): Promise<void> {
    const { clock, requester } = this.#tools;
    const { line } = this.#session;
    const { endpoint, disconnected } = line;
    if (endpoint === null || endpoint === this.#checking) return;
    this.#checking = this.#suspect = endpoint;
    const sentMs = clock.nowMs();
    let isSuspect = false;
    try {
      await this.#checkTokens(async (args) => requester.probe(endpoint, args));
      if (endpoint === line.endpoint) this.#majorityMs = Math.max(this.#majorityMs, sentMs);
    } catch (thrown) {
      isSuspect = classify(thrown).retry !== "later";
      // Each connection has its own signal, and a later one has already resumed the session.
      if (isSessionEnding(thrown) && line.disconnected === disconnected) this.#rescue();
    }
    if (this.#checking === endpoint) this.#checking = null;
    if (this.#suspect === endpoint && !isSuspect) this.#suspect = null;
  }

  /**
   * Resumes a session that the cluster is ending. If one address leads to several nodes, the checks have succeeded at
   * another node than the session's, so the replies to PING since the last of them promise nothing.
   */
  #rescue(): void {
    if (this.#isStopped()) return;
    this.#majorityMs = -Infinity;
    this.#countFrom(this.#checkedMs);
    this.#session.line.failOver("has lost its sessions");
  }

  /** Checks that the keys are still held. A lock without a lease has no renewal that would reveal a missed break. */
  async #checkTokens(call: (args: readonly string[]) => Promise<RawReply>): Promise<void> {
    const acquisition = this.#acquisition;
    const sentMs = this.#tools.clock.nowMs();
    const replies = await Promise.all(
      acquisition.keys.map(async (key) =>
        call(["LOCK.CHECK", key, String(acquisition.token(key))]),
      ),
    );
    if (replies.includes(0)) this.#lose("not-holder");
    this.#checkedMs = Math.max(this.#checkedMs, sentMs);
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
