/**
 * Keeps the session of a session-bound lock alive, and resumes it on another node if the connection breaks.
 *
 * The client treats the session like a lease: after a successful request, the session is valid for its grace
 * period, counted from the time that request was sent.
 *
 * A partitioned node keeps responding even though the other nodes expire its sessions after
 * `--session-timeout`. The client therefore also sends requests that need a quorum, and switches to another
 * node when those stop succeeding.
 */
import type { Endpoint } from "../base/address.ts";
import type { Tools } from "./tools.ts";
import { Alarm, LinkedAbort, pause, whenAborted } from "./clock.ts";
import type { LossReason } from "./errors.ts";
import { countedEndMs } from "./lease.ts";
import { canPass } from "./refusals.ts";
import type { WaitLine } from "./wait-line.ts";

interface Kept {
  readonly line: WaitLine;
  readonly held: readonly { readonly key: string; readonly token: bigint }[];
  readonly lost: (reason: LossReason) => void;
}

export class SessionKeeper {
  readonly #tools: Tools;
  readonly #kept: Kept;
  readonly #stop = new AbortController();
  readonly #end: Alarm;
  /** Settles when the session has shown that it lives, or when it is lost. */
  readonly proven: Promise<void>;
  #endMs: number;
  /** When the node was last known to reach the others. */
  #reachedMs: number;
  /** The node that is being asked for that. */
  #asked: Endpoint | null = null;

  constructor(tools: Tools, kept: Kept) {
    this.#tools = tools;
    this.#kept = kept;
    this.#end = new Alarm(tools.clock, () => this.#lose("session-over"));
    this.#reachedMs = tools.clock.nowMs();
    this.#endMs = this.#reachedMs + tools.settings.sessionGraceMs;
    this.#end.set(this.#endMs);
    this.proven = new Promise((resolve) => {
      whenAborted(this.#stop.signal, resolve);
      void this.#run(resolve);
    });
  }

  /** The time until the session's grace ends by this process's clock, in ms. */
  remainingMs(): number {
    return Math.max(0, this.#endMs - this.#tools.clock.nowMs());
  }

  /** Tells of the loss if the grace is over, by the clock and not by whether a timer has had its turn. */
  check(): void {
    if (this.remainingMs() === 0) this.#lose("session-over");
  }

  stop(): void {
    this.#stop.abort();
    this.#end.clear();
  }

  async #run(prove: () => void): Promise<void> {
    const { settings } = this.#tools;
    const { line } = this.#kept;
    const restMs = Math.min(settings.sessionGraceMs, settings.attemptTimeoutMs) / 3;
    let broken: AbortSignal | undefined;
    while (!this.#stop.signal.aborted) {
      const isAlive = await this.#showLife();
      if (isAlive) prove();
      // A connection that breaks is come back from at once; after an attempt that failed there is a pause.
      if (isAlive) broken = line.disconnected;
      else if (broken?.aborted === true) broken = undefined;
      const wake = new LinkedAbort(this.#stop.signal, broken);
      await pause(isAlive && line.endpoint !== null ? restMs : Math.min(restMs, 20), wake.signal);
      wake.unlink();
    }
  }

  /** One round: connected, in the session, still the holder. */
  async #showLife(): Promise<boolean> {
    const { clock, settings } = this.#tools;
    const { line, held } = this.#kept;
    try {
      const how = await line.connect();
      if (how === "new") {
        this.#lose("session-over");
        return false;
      }
      const sentMs = clock.nowMs();
      const timeoutMs = Math.max(settings.sessionGraceMs / 3, 10);
      if (how === "same") {
        if (sentMs - this.#reachedMs >= settings.attemptTimeoutMs) {
          line.turnAway("is cut off from the other nodes");
          return false;
        }
        void this.#reach();
        await line.call(["PING"], timeoutMs);
      } else {
        for (const { key, token } of held) {
          const current = await line.call(["LOCK.CHECK", key, String(token)], this.remainingMs());
          if (current === 1) continue;
          this.#lose("not-holder");
          return false;
        }
        this.#reachedMs = sentMs;
      }
      const span = { sentMs, remainingMs: settings.sessionGraceMs };
      this.#endMs = Math.max(this.#endMs, countedEndMs(span, settings.driftRatio));
      if (!this.#stop.signal.aborted) this.#end.set(this.#endMs);
      return true;
    } catch (thrown) {
      if (!canPass(thrown)) this.#lose("session-over");
      return false;
    }
  }

  /** Checks the tokens, which also shows that the node reaches a majority. Uses another connection, as it may be slow. */
  async #reach(): Promise<void> {
    const { clock, requester } = this.#tools;
    const { line, held } = this.#kept;
    const { endpoint } = line;
    if (endpoint === null || endpoint === this.#asked) return;
    this.#asked = endpoint;
    const sentMs = clock.nowMs();
    try {
      const replies = await Promise.all(
        held.map(({ key, token }) => requester.probe(endpoint, ["LOCK.CHECK", key, String(token)])),
      );
      // A lock without a lease has no renewal that would reveal a missed break.
      if (replies.includes(0)) this.#lose("not-holder");
      if (endpoint === line.endpoint) this.#reachedMs = Math.max(this.#reachedMs, sentMs);
    } catch {
      // The time since it last did decides.
    } finally {
      if (this.#asked === endpoint) this.#asked = null;
    }
  }

  #lose(reason: LossReason): void {
    if (this.#stop.signal.aborted) return;
    this.stop();
    this.#endMs = -Infinity;
    this.#kept.lost(reason);
  }
}
