/**
 * Tracks how long the client may rely on a lock, using the client's own clock.
 *
 *     request sent                reply received           local deadline     server deadline
 *     ├───────────────────────────┼─────────── · · · ──────────┼── drift ──────────┤
 *
 * The lease is counted from the time the request was sent, which is always before the server granted it.
 * Renewal starts after a third of the lease and is retried until the local deadline. At that deadline the
 * lock is reported as lost, before the cluster can grant it to another client.
 */
import { Alarm, pause, type Clock } from "../clock.ts";
import { oneAtATime } from "../one-at-a-time.ts";
import { LockLostError, RefusedError, type LossReason } from "../errors.ts";

/** Allows for timer inaccuracy and rounding, in addition to clock drift. */
const MARGIN_MS = 2;

/** Returns the time until which a lease can be relied on, or `Infinity` if it never expires. */
export function localDeadlineMs({ sentMs, remainingMs }: LeaseSpan, driftRatio: number): number {
  if (remainingMs === Infinity) return Infinity;
  return sentMs + remainingMs - remainingMs * driftRatio - MARGIN_MS;
}

/** The lease of a grant or renewal. */
export interface LeaseSpan {
  /** The time just before the answered request was sent. */
  readonly sentMs: number;
  /** The remaining lease that the server reported, or `Infinity` if it never expires. */
  readonly remainingMs: number;
}

export interface LeaseOptions {
  readonly keys: readonly string[];
  readonly ttlMs: number;
  /** True if the lease is renewed automatically. */
  readonly renews: boolean;
  readonly driftRatio: number;
  /** How much earlier the lock counts as lost, so that the program has time to stop. */
  readonly stopMs: number;
  /** The lock counts as lost after this long, even if its lease lasts longer. */
  readonly maxHoldMs: number;
  /** Sends a renewal, which may replace the holder's data. Returns null if the lock is no longer held. */
  readonly renew: (ttlMs: number, withinMs: number, data?: string) => Promise<LeaseSpan | null>;
  /** Returns the lock's MAXTTL, or `Infinity` if it has none. */
  readonly longest: (withinMs: number) => Promise<number>;
  /** Called once when the lock is lost, but never after {@link Lease.stop}. */
  readonly lost: (error: LockLostError) => void;
}

/** The pause after a failed renewal is at most the remaining lease divided by this. */
const RETRY_PART = 20;

export class Lease {
  readonly #clock: Clock;
  readonly #options: LeaseOptions;
  /** Rings when the next renewal is due, or at the end if that comes first. */
  readonly #alarm: Alarm;
  #renewalMs = Infinity;
  /** The end of the maximum hold time. */
  readonly #limitMs: number;
  #ttlMs: number;
  /** The lease of the last renewal that was sent. */
  #requestedMs: number;
  /** The shortest lease requested during a mode change, or null outside one. */
  #overlap: { ttlMs: number } | null = null;
  #endMs = -Infinity;
  /** The last grant or renewal. */
  #span: LeaseSpan;
  #state: "held" | "stopped" | LockLostError = "held";
  /** Only one renewal is in progress at a time. */
  readonly #serially = oneAtATime();

  constructor(clock: Clock, options: LeaseOptions, granted: LeaseSpan) {
    this.#clock = clock;
    this.#options = options;
    this.#ttlMs = options.ttlMs;
    this.#requestedMs = options.ttlMs;
    this.#span = granted;
    this.#alarm = new Alarm(clock, () => this.#onAlarm());
    this.#limitMs = clock.nowMs() + options.maxHoldMs;
    this.replace(granted);
  }

  /** Returns 0 once the lock is lost or released. */
  remainingMs(): number {
    if (this.#state !== "held") return 0;
    return Math.max(0, Math.min(this.#endMs, this.#limitMs) - this.#clock.nowMs());
  }

  /** Returns how long the last confirmed lease lasts in the cluster, also after the loss has been reported. */
  untilExpiryMs(): number {
    return Math.max(0, this.#span.sentMs + this.#span.remainingMs - this.#clock.nowMs());
  }

  /** Null unless the lock was lost. */
  get loss(): LockLostError | null {
    return typeof this.#state === "string" ? null : this.#state;
  }

  /** The lease that renewals request. */
  get ttlMs(): number {
    return this.#ttlMs;
  }

  /**
   * Renews immediately. If that succeeds, later renewals also use `ttlMs`. Rejects with `LockLostError` if the lock is
   * lost, and with `TypeError` if it was released.
   */
  async renew(ttlMs?: number, data?: string): Promise<void> {
    await this.#serially(async () => {
      const leaseMs = ttlMs ?? this.#ttlMs;
      this.#checkHeld();
      try {
        await this.#renewOnce(leaseMs, data);
      } catch (thrown) {
        // Some keys may have received the new lease, so restore the previous one on all.
        if (this.#options.renews) this.#renewalMs = this.#clock.nowMs();
        this.#setAlarm();
        throw thrown;
      }
      this.#checkHeld();
      this.#ttlMs = leaseMs;
    });
  }

  /** Reports the loss if the deadline has passed, even if its timer has not fired yet. */
  check(): void {
    if (this.remainingMs() > 0) return;
    this.lose(this.#limitMs < this.#endMs ? "max-hold" : "lease-over");
  }

  throwIfLost(): void {
    this.check();
    if (typeof this.#state !== "string") throw this.#state;
  }

  /** Stops renewing the lease and reporting its loss. */
  stop(): void {
    if (this.#state === "held") this.#state = "stopped";
    this.#alarm.clear();
  }

  replace(granted: LeaseSpan): void {
    if (this.#state !== "held") return;
    this.#span = granted;
    const remainingMs = Math.min(granted.remainingMs, this.#overlap?.ttlMs ?? Infinity);
    if (this.#options.renews) this.#renewalMs = granted.sentMs + remainingMs / 3;
    this.#endAt(this.#deadlineOf({ sentMs: granted.sentMs, remainingMs }));
  }

  /**
   * Returns a function that switches to the lease that an upgrade was granted. If a renewal has succeeded in the
   * meantime, the renewal's lease is used instead, capped at the length of the upgrade's lease.
   */
  replaceLater(granted: LeaseSpan): () => void {
    const before = this.#span;
    return () => {
      // MAXTTL may have shortened the upgrade's lease, and a concurrent renewal may have been applied before it.
      const overlap = this.#overlap;
      if (overlap !== null) overlap.ttlMs = Math.min(overlap.ttlMs, granted.remainingMs);
      this.replace(this.#span === before ? granted : this.#span);
    };
  }

  /**
   * Runs a mode change, which also sets a new lease. The server may apply it before or after a concurrent renewal, so
   * only the shortest of their leases can be relied on.
   */
  async duringModeChange(change: () => Promise<void>): Promise<void> {
    const shortestMs = Math.min(this.#ttlMs, this.#requestedMs, this.#overlap?.ttlMs ?? Infinity);
    const overlap = { ttlMs: shortestMs };
    this.#overlap = overlap;
    try {
      await change();
    } finally {
      void this.#serially(async () => {
        if (this.#overlap === overlap) this.#overlap = null;
        return Promise.resolve();
      });
    }
  }

  /** Reports the loss. `said` is the reason that was given for a break. */
  lose(reason: LossReason, said = ""): void {
    if (this.#state !== "held") return;
    this.stop();
    const isExpiry = reason === "lease-over" || reason === "max-hold";
    const lateMs = isExpiry ? Math.max(0, this.#clock.nowMs() - this.#endMs) : 0;
    const error = new LockLostError(this.#options.keys, reason, said, lateMs);
    this.#state = error;
    this.#options.lost(error);
  }

  #checkHeld(): void {
    this.throwIfLost();
    if (this.#state === "stopped") throw new TypeError("the lock has been released");
  }

  #renewAutomatically(): void {
    void this.#serially(async () => {
      for (;;) {
        // After a suspend, report an expired lease before sending anything.
        this.check();
        if (this.#state !== "held") return;
        const leftMs = this.#endMs - this.#clock.nowMs();
        try {
          await this.#renewOnce(this.#ttlMs);
          return;
        } catch (thrown) {
          if (thrown instanceof RefusedError && (await this.#isShortened())) continue;
          await pause(this.#clock, Math.min(leftMs / RETRY_PART, 250));
        }
      }
    });
  }

  /** Lowers the requested lease if the lock's MAXTTL has fallen below it. Returns true if it did. */
  async #isShortened(): Promise<boolean> {
    try {
      const longestMs = await this.#options.longest(this.#endMs - this.#clock.nowMs());
      if (longestMs >= (this.#ttlMs === 0 ? Infinity : this.#ttlMs)) return false;
      this.#ttlMs = longestMs;
      return true;
    } catch {
      return false;
    }
  }

  async #renewOnce(ttlMs: number, data?: string): Promise<void> {
    const span = await this.#ask(ttlMs, data);
    // The lock may have been released or lost in the meantime.
    if (this.#state !== "held") return;
    if (span === null) {
      this.lose("not-holder");
      return;
    }
    this.throwIfLost();
    this.replace(span);
  }

  /** Sends a renewal. A shorter lease may take effect before the reply arrives, so it counts immediately. */
  async #ask(ttlMs: number, data?: string): Promise<LeaseSpan | null> {
    const [nowMs, beforeMs, span] = [this.#clock.nowMs(), this.#endMs, this.#span];
    this.#requestedMs = ttlMs;
    if (this.#overlap !== null) this.#overlap.ttlMs = Math.min(this.#overlap.ttlMs, ttlMs);
    const asked = { sentMs: nowMs, remainingMs: ttlMs === 0 ? Infinity : ttlMs };
    this.#endAt(Math.min(beforeMs, this.#deadlineOf(asked)));
    try {
      return await this.#options.renew(ttlMs, this.#endMs - nowMs, data);
    } catch (thrown) {
      // With several keys, only some of the renewals may have been rejected.
      const isRefused = thrown instanceof RefusedError && this.#options.keys.length === 1;
      // If a mode change has set a new lease in the meantime, the previous deadline no longer applies.
      if (isRefused && this.#state === "held" && this.#span === span) this.#endAt(beforeMs);
      // The loss is more important than the reason why the renewal failed.
      this.throwIfLost();
      throw thrown;
    }
  }

  #endAt(endMs: number): void {
    this.#endMs = endMs;
    this.#setAlarm();
  }

  #setAlarm(): void {
    if (this.#state === "held")
      this.#alarm.set(Math.min(this.#renewalMs, this.#endMs, this.#limitMs));
  }

  #onAlarm(): void {
    this.check();
    if (this.#clock.nowMs() >= this.#renewalMs) {
      this.#renewalMs = Infinity;
      this.#renewAutomatically();
    }
    this.#setAlarm();
  }

  #deadlineOf(span: LeaseSpan): number {
    return localDeadlineMs(span, this.#options.driftRatio) - this.#options.stopMs;
  }
}
