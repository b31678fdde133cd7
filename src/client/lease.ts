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
import { Alarm, oneAtATime, pause, type Clock } from "./clock.ts";
import { LockLostError, RefusedError, type LossReason } from "./errors.ts";

/** Beside the drift, which grows with the lease: what timers and rounding may take. */
const MARGIN_MS = 2;

/** When a lease ends, counted safely; `Infinity` for one without end. */
export function countedEndMs({ sentMs, remainingMs }: LeaseSpan, driftRatio: number): number {
  if (remainingMs === Infinity) return Infinity;
  return sentMs + remainingMs - remainingMs * driftRatio - MARGIN_MS;
}

/** The lease that a grant or a renewal gave. */
export interface LeaseSpan {
  /** Before the request was sent that was answered. */
  readonly sentMs: number;
  /** The time that was left when the cluster answered, in ms; `Infinity` for a lease without end. */
  readonly remainingMs: number;
}

export interface LeaseOptions {
  readonly keys: readonly string[];
  readonly ttlMs: number;
  /** True when it is renewed by itself. */
  readonly renews: boolean;
  readonly driftRatio: number;
  /**
   * How long before the counted end renewing stops and the lock counts as lost, in ms: time to stop
   * whatever it protects.
   */
  readonly stopMs: number;
  /** Renews at the cluster within `withinMs`; null when it is held no more. */
  readonly renew: (ttlMs: number, withinMs: number) => Promise<LeaseSpan | null>;
  /** The longest lease, in ms, that the cluster gives at present; `Infinity` without a bound. */
  readonly longest: (withinMs: number) => Promise<number>;
  /** Called once, when it is lost; never after {@link Lease.stop}. */
  readonly lost: (error: LockLostError) => void;
}

/** The longest part of what is left that one failed attempt to renew is followed by a pause of. */
const RETRY_PART = 20;

export class Lease {
  readonly #clock: Clock;
  readonly #options: LeaseOptions;
  readonly #renewal: Alarm;
  readonly #end: Alarm;
  #ttlMs: number;
  #endMs = -Infinity;
  #state: "held" | "stopped" | LockLostError = "held";
  /** Renewals one after the other, so that an earlier one never undoes a later one. */
  readonly #inTurn = oneAtATime();

  constructor(clock: Clock, options: LeaseOptions, granted: LeaseSpan) {
    this.#clock = clock;
    this.#options = options;
    this.#ttlMs = options.ttlMs;
    this.#renewal = new Alarm(clock, () => this.#renewByItself());
    this.#end = new Alarm(clock, () => this.lose("lease-over"));
    this.replace(granted);
  }

  /** The time for which the lock is surely held from now on, in ms; 0 once it is lost or released. */
  remainingMs(): number {
    if (this.#state !== "held") return 0;
    return Math.max(0, this.#endMs - this.#clock.nowMs());
  }

  /** The lease that a renewal asks for, in ms. */
  get ttlMs(): number {
    return this.#ttlMs;
  }

  /**
   * Renews now, for `ttlMs` from now on, by default for what it is renewed for; a lease that is refused
   * changes nothing. Rejects with `LockLostError` when it is lost, with a `TypeError` when it has been
   * given back.
   */
  async renew(ttlMs?: number): Promise<void> {
    await this.#inTurn(async () => {
      const leaseMs = ttlMs ?? this.#ttlMs;
      this.#checkHeld();
      try {
        await this.#renewOnce(leaseMs);
      } catch (thrown) {
        // Some of the keys may have it: all go back to the lease there was.
        if (this.#state === "held" && this.#options.renews) this.#renewal.set(this.#clock.nowMs());
        throw thrown;
      }
      this.#checkHeld();
      this.#ttlMs = leaseMs;
    });
  }

  /** Tells of the loss if it is over, by the clock and not by whether a timer has had its turn. */
  check(): void {
    if (this.#state === "held" && this.#clock.nowMs() >= this.#endMs) this.lose("lease-over");
  }

  /** Throws if it is lost, by the clock. */
  throwIfLost(): void {
    this.check();
    if (typeof this.#state !== "string") throw this.#state;
  }

  /** No renewal is sent from now on, and nobody is told of a loss any more. */
  stop(): void {
    if (this.#state === "held") this.#state = "stopped";
    this.#renewal.clear();
    this.#end.clear();
  }

  /** The lease of a new grant or a renewal replaces the present one. */
  replace(granted: LeaseSpan): void {
    if (this.#state !== "held") return;
    this.#endAt(this.#countedEnd(granted));
    if (this.#options.renews) this.#renewal.set(granted.sentMs + granted.remainingMs / 3);
  }

  /** It is lost, whoever found out, for what somebody `said`. */
  lose(reason: LossReason, said = ""): void {
    if (this.#state !== "held") return;
    this.stop();
    const lateMs = reason === "lease-over" ? Math.max(0, this.#clock.nowMs() - this.#endMs) : 0;
    const error = new LockLostError(this.#options.keys, reason, said, lateMs);
    this.#state = error;
    this.#options.lost(error);
  }

  #checkHeld(): void {
    this.throwIfLost();
    if (this.#state === "stopped") throw new TypeError("the lock has been released");
  }

  #renewByItself(): void {
    void this.#inTurn(async () => {
      for (;;) {
        // The end is told before anything is sent: a machine may wake up with this.
        this.check();
        if (this.#state !== "held") return;
        const leftMs = this.#endMs - this.#clock.nowMs();
        try {
          await this.#renewOnce(this.#ttlMs);
          return;
        } catch (thrown) {
          if (thrown instanceof RefusedError && (await this.#isShortened())) continue;
          // Another node may do it, or this one in a moment; the end of the lease ends the trying.
          await pause(Math.min(leftMs / RETRY_PART, 250));
        }
      }
    });
  }

  /** True when leases have become shorter than this one since it was granted; then it goes by that. */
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

  async #renewOnce(ttlMs: number): Promise<void> {
    const span = await this.#ask(ttlMs);
    // Released, or lost by the clock, while the answer was on its way.
    if (this.#state !== "held") return;
    if (span === null) {
      this.lose("not-holder");
      return;
    }
    this.throwIfLost();
    this.replace(span);
  }

  /**
   * Asks for a lease. A shorter one may be in force before that is known, so it counts from now on;
   * where it is refused, there is still the longer one.
   */
  async #ask(ttlMs: number): Promise<LeaseSpan | null> {
    const [nowMs, beforeMs] = [this.#clock.nowMs(), this.#endMs];
    const asked = { sentMs: nowMs, remainingMs: ttlMs === 0 ? Infinity : ttlMs };
    this.#endAt(Math.min(beforeMs, this.#countedEnd(asked)));
    try {
      return await this.#options.renew(ttlMs, this.#endMs - nowMs);
    } catch (thrown) {
      // Of several keys one may have been refused, and another have it.
      const isRefused = thrown instanceof RefusedError && this.#options.keys.length === 1;
      if (isRefused && this.#state === "held") this.#endAt(beforeMs);
      // Without an answer until its end it is lost, which says more.
      this.throwIfLost();
      throw thrown;
    }
  }

  #endAt(endMs: number): void {
    this.#endMs = endMs;
    this.#end.set(endMs);
  }

  #countedEnd(span: LeaseSpan): number {
    return countedEndMs(span, this.#options.driftRatio) - this.#options.stopMs;
  }
}
