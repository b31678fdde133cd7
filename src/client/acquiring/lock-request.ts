/**
 * One request for a lock or an upgrade, with all of its attempts.
 *
 * - A request that does not wait uses the shared connection.
 * - A request that waits, or binds the lock to a session, uses a dedicated connection.
 * - If all dedicated connections are in use, the request polls until one becomes free.
 *
 * The client knows only that a lock was granted some time after the request was sent. If much of the lease may have
 * passed, the client renews the lock before returning it.
 */
import { acquireCommand } from "./acquire-command.ts";
import type { Acquisition } from "./acquisition.ts";
import { sendBlocking } from "../requests/blocking-request.ts";
import { pause } from "../clock.ts";
import { NotAcquiredError, RefusedError, TooManyWaitsError } from "../errors.ts";
import { classify, isTemporary } from "../requests/failures.ts";
import type { LeaseSpan } from "../holding/lease.ts";
import type { AcquireSettings } from "../options.ts";
import { longestLease, renewAll } from "../holding/renewal.ts";
import { readGrant, readGrants } from "../requests/replies.ts";
import type { Command, TimedReply } from "../requests/attempts.ts";
import { LinkedAbort, unlessAborted } from "../signals.ts";
import type { Tools } from "../tools.ts";
import type { WaitLine } from "../requests/wait-line.ts";
import { withdraw } from "./withdraw.ts";

export interface Granted extends LeaseSpan {
  /** In the order of the keys. */
  readonly tokens: readonly bigint[];
  /** For a bound lock, the dedicated connection whose session holds it. */
  readonly session: { readonly line: WaitLine } | null;
}

/** The longest wait of one attempt. A longer wait takes several attempts. */
const WAIT_MS_MAX = 24 * 60 * 60 * 1000;

/** The server's timeout may come early by this many ms, or by this fraction of the wait. */
const EARLY = { ms: 20, ratio: 0.02 } as const;

/** The minimum interval between the polls of one request, and between those of all requests together. */
const POLL_MS = { each: 100, together: 10 } as const;

/**
 * During an outage, each failed request leaves a withdrawal that is retried until the cluster replies. Dropping one
 * would be unsafe, so from this number on, a request is sent only after its key has accepted a write.
 */
export const WITHDRAWALS_MAX = 256;

export class LockRequest {
  /** The number of attempts that were granted, or may have been granted or queued. */
  openAttempts = 0;
  /** Resolves when the last attempt has ended and {@link openAttempts} is final. */
  lastAttempt: Promise<unknown> = Promise.resolve();
  readonly #tools: Tools;
  readonly #acquisition: Acquisition;
  readonly #settings: AcquireSettings;
  readonly #onDenied: () => Promise<void>;
  /** Aborted by the caller's signal, or when the client closes. */
  readonly #stop: Pick<LinkedAbort, "signal" | "unlink">;
  readonly #startMs: number;
  readonly #endMs: number;

  /** `onDenied` is called after each attempt that returns no grant, and may end the request by throwing. */
  constructor(
    acquisition: Acquisition,
    settings: AcquireSettings,
    onDenied = async (): Promise<void> => Promise.resolve(),
  ) {
    this.#tools = acquisition.tools;
    this.#acquisition = acquisition;
    this.#settings = settings;
    this.#onDenied = onDenied;
    const { closing } = this.#tools;
    this.#stop =
      settings.signal === undefined
        ? { signal: closing, unlink: () => undefined }
        : new LinkedAbort(settings.signal, closing);
    this.#startMs = this.#tools.clock.nowMs();
    this.#endMs = this.#startMs + settings.waitMs;
  }

  /** Returns the grant. If it throws, the caller must withdraw the {@link openAttempts}. */
  async run(): Promise<Granted> {
    const { ledger, lines, settings, withdrawals } = this.#tools;
    const { waitMs, bind, priority } = this.#settings;
    const { keys } = this.#acquisition;
    try {
      if (withdrawals.pending >= WITHDRAWALS_MAX) await this.#untilWritable();
      await ledger.enter(this.#acquisition, this.#stop.signal);
      if (waitMs === 0 && !bind)
        return (await this.#ask(settings.requestTimeoutMs)) ?? this.#deny();
      const target = `${bind ? "bind" : "wait"} ${priority} ${keys.join(" ")}`;
      const found = lines.free(keys[0] ?? "", target) ?? (await this.#pollUntilLine(target));
      return "tokens" in found ? found : await this.#wait(found);
    } finally {
      this.#stop.unlink();
    }
  }

  /** Sends a write that never needs a withdrawal: a release by an unused owner. Throws if the key is unavailable. */
  async #untilWritable(): Promise<void> {
    const { requester, randomId, settings } = this.#tools;
    const { signal } = this.#stop;
    const waitMs = Math.max(this.#settings.waitMs || Infinity, settings.attemptTimeoutMs);
    const options = { timeoutMs: Math.min(waitMs, settings.requestTimeoutMs), signal };
    const args = ["LOCK.RELEASE", this.#acquisition.keys[0] ?? "", randomId()];
    try {
      await unlessAborted(requester.send("acquiring", args, options), signal);
    } catch (thrown) {
      // Ignore a rejected probe. If the error also applies to the lock request, that request reports it.
      if (!(thrown instanceof RefusedError)) throw thrown;
    }
  }

  /** Requests the lock without waiting. Returns null if it is not available. */
  async #ask(timeoutMs: number): Promise<Granted | null> {
    const { signal } = this.#stop;
    const options = { keys: this.#acquisition.keys, timeoutMs, signal };
    const { clock, requester, settings, withdrawals } = this.#tools;
    const sent = requester.send("acquiring", this.#command(0), options);
    const answer = await unlessAborted(sent, signal);
    // Another attempt may still be granted. The cluster has replied, so it will also confirm the withdrawal.
    if (answer.reply === null && answer.doubt) {
      withdrawals.expectedByMs = clock.nowMs() + settings.requestTimeoutMs;
    }
    const granted = await this.#confirm(answer);
    if (granted === null) await this.#onDenied();
    return granted;
  }

  /** Waits for a free dedicated connection, and meanwhile polls the lock. A poll never overtakes a queued request. */
  async #pollUntilLine(target: string): Promise<WaitLine | Granted> {
    const { clock, lines, holdings, settings } = this.#tools;
    const { keys, owner } = this.#acquisition;
    const { bind } = this.#settings;
    const [key = ""] = keys;
    const stop = new LinkedAbort(this.#stop.signal);
    let next: Promise<WaitLine> | null = null;
    try {
      for (;;) {
        const timeoutMs = Math.max(this.#endMs - clock.nowMs(), settings.attemptTimeoutMs);
        const granted = bind
          ? null
          : await this.#ask(Math.min(timeoutMs, settings.requestTimeoutMs));
        if (granted !== null) return granted;
        // The requests that occupy the dedicated connections may be waiting for a lock of this owner.
        if ([...holdings].some((holding) => holding.owner === owner))
          return lines.extra(key, target);
        const leftMs = this.#endMs - clock.nowMs();
        if (leftMs <= 0 && bind) throw new TooManyWaitsError(lines.used);
        if (leftMs <= 0) this.#deny();
        next ??= lines.take(key, target, stop.signal);
        const intervalMs = Math.max(POLL_MS.each, POLL_MS.together * lines.pollDivisor(target));
        const pauseMs = Math.min(leftMs, intervalMs);
        const line = await Promise.race([next, pause(clock, pauseMs, stop.signal)]);
        if (line === undefined) continue;
        next = null;
        return line;
      }
    } finally {
      next?.then((line) => lines.give(line)).catch(() => undefined);
      stop.end();
    }
  }

  /** Waits in the lock's queue. Returns the connection to the pool, unless its session holds the lock. */
  async #wait(line: WaitLine): Promise<Granted> {
    const { clock, dialer, lines } = this.#tools;
    const { waitMs, bind } = this.#settings;
    const { signal } = this.#stop;
    const request = {
      ...{ verb: "acquiring", keys: this.#acquisition.keys, roundMs: WAIT_MS_MAX, signal },
      owner: this.#acquisition.owner,
      endMs: waitMs === 0 ? null : this.#endMs,
      command: (forMs: number) => this.#command(forMs),
    };
    try {
      for (let round = 0; ; round += 1) {
        const answer = await sendBlocking(this.#tools, line, request);
        const granted = await this.#confirm(answer).catch((thrown: unknown) => {
          // Asking again returns the same grant, if it is still valid.
          if (isTemporary(thrown) && clock.nowMs() < this.#endMs) return null;
          throw thrown;
        });
        if (granted !== null && bind) return { ...granted, session: { line } };
        if (granted !== null) {
          lines.give(line);
          return granted;
        }
        await this.#onDenied();
        // Below feature level 18, a wait also returns nil when its session expires, for example.
        const leftMs = this.#endMs - clock.nowMs();
        const askedMs = Math.min(WAIT_MS_MAX, this.#endMs - answer.sentMs);
        if (leftMs <= Math.max(EARLY.ms, askedMs * EARLY.ratio)) this.#deny();
        await pause(clock, Math.min(dialer.pauseMs(round), leftMs), signal);
      }
    } catch (thrown) {
      // Ending the session frees a bound lock even if the withdrawal fails.
      if (this.openAttempts > 0) line.close();
      lines.give(line);
      throw thrown;
    }
  }

  #command(waitMs: number): Command {
    const acquisition = this.#acquisition;
    const command = acquireCommand(acquisition, { ...this.#settings, waitMs });
    return (call) => {
      if (this.openAttempts === 0 && acquisition.tokens.length === 0) acquisition.restart();
      this.openAttempts += 1;
      const attempt = command(call);
      this.lastAttempt = attempt.then(
        (reply) => {
          if (reply === null) this.openAttempts -= 1;
        },
        (thrown: unknown) => {
          // A stopping node returns an error, but leaves the request in the queue.
          const { mayHaveRun, retry } = classify(thrown);
          if (!mayHaveRun && !(waitMs > 0 && retry === "elsewhere")) this.openAttempts -= 1;
        },
      );
      return attempt;
    };
  }

  /** Returns the grant in a reply, renewed if necessary. Returns null if there is none, or if it has already ended. */
  async #confirm({ reply, sentMs }: TimedReply): Promise<Granted | null> {
    const acquisition = this.#acquisition;
    const { keys, together } = acquisition;
    const grant = together ? readGrants(reply, keys) : readGrant("LOCK.ACQUIRE", reply);
    if (grant === null) return null;
    const { tokens, remainingMs } = grant;
    const { ttlMs } = this.#settings;
    // An earlier attempt may have started the lease long ago.
    const usedMs = this.openAttempts > 1 ? Math.max(0, ttlMs - remainingMs) : 0;
    if (usedMs + this.#tools.clock.nowMs() - sentMs <= remainingMs / 3) {
      return { tokens, remainingMs, sentMs, session: null };
    }
    const withinMs = Math.min(this.#tools.settings.requestTimeoutMs, ttlMs || remainingMs);
    const renew = async (leaseMs: number) =>
      renewAll(acquisition, { tokens, ttlMs: leaseMs, withinMs, signal: this.#stop.signal });
    const renewed = renew(ttlMs).catch(async (thrown: unknown) => {
      if (!(thrown instanceof RefusedError) || isTemporary(thrown)) throw thrown;
      // The lock's MAXTTL may have been lowered while the request waited.
      const longestMs = await longestLease(acquisition, withinMs);
      if (longestMs === Infinity) throw thrown;
      return renew(longestMs);
    });
    const span = await unlessAborted(renewed, this.#stop.signal);
    if (span !== null) return { tokens, session: null, ...span };
    if (keys.length > 1) await this.#giveUpOtherKeys(withinMs);
    return null;
  }

  /** Waiting for a lost key while holding the others could deadlock. If the wait is over, the caller withdraws them. */
  async #giveUpOtherKeys(withinMs: number): Promise<void> {
    const { signal } = this.#stop;
    const timeoutMs = Math.min(withinMs, this.#endMs - this.#tools.clock.nowMs());
    if (timeoutMs <= 0) return;
    const withdrawn = withdraw(this.#acquisition, { timeoutMs, signal });
    await unlessAborted(withdrawn, signal).catch((thrown: unknown) => {
      if (!isTemporary(thrown)) throw thrown;
    });
  }

  #deny(): never {
    throw new NotAcquiredError(this.#acquisition.keys, this.#tools.clock.nowMs() - this.#startMs);
  }
}
