/**
 * `paxlock exec --min-hold`: keeps a lock for a minimum time, without keeping the process running.
 *
 * From the grant on, every lease covers the rest of the minimum hold. The hold therefore survives a crash or an outage,
 * and a lease limit that is too low rejects the request before the command starts.
 */
import { BOOTTIME, pause } from "../../client/clock.ts";
import { HeldLock, type Lock } from "../../client/lock.ts";

export class MinimumHold {
  readonly #lock: Lock;
  readonly #endMs: number;
  readonly #stop = new AbortController();

  /** The lock must have just been acquired, with a lease of at least `minHoldMs`. */
  constructor(lock: Lock, minHoldMs: number, ttlMs: number) {
    this.#lock = lock;
    this.#endMs = BOOTTIME.nowMs() + minHoldMs;
    lock.signal.addEventListener("abort", () => this.#stop.abort());
    if (minHoldMs > ttlMs) void this.#shortenLease(ttlMs);
  }

  /** Releases the lock, or lets it expire at the end of the minimum hold. Returns false if it was no longer held. */
  async release(): Promise<boolean> {
    this.#stop.abort();
    const leftMs = this.#leftMs();
    return leftMs > 0 ? HeldLock.expireIn(this.#lock, leftMs) : this.#lock.release();
  }

  #leftMs(): number {
    return Math.ceil(this.#endMs - BOOTTIME.nowMs());
  }

  /** Shortens each renewal until it is down to `ttlMs`, so that a crash does not block the job's next period. */
  async #shortenLease(ttlMs: number): Promise<void> {
    const { signal } = this.#stop;
    for (;;) {
      await pause(BOOTTIME, ttlMs / 3, signal);
      if (signal.aborted || this.#lock.remainingMs === 0) return;
      const leaseMs = Math.max(ttlMs, this.#leftMs());
      try {
        await this.#lock.renew(leaseMs);
        if (leaseMs === ttlMs) return;
      } catch {
        // The lock's signal reports a loss. Any other failure is retried.
      }
    }
  }
}
