/**
 * A monotonic clock that detects when the machine was suspended.
 *
 * On Linux, the monotonic clock stops during a suspend, so an expired lease would still appear valid:
 *
 *     wall clock, time since boot  ──────────────────────▶
 *     monotonic clock              ────┤ suspended ├─────▶
 *
 * Each reading cheaply compares the monotonic clock with the wall clock. A jump may mean either a suspend or
 * a changed wall clock, so the time since boot is then read to measure the suspend. That reading needs a
 * system call, but cannot be changed by an administrator.
 */
import type { Millis, WallMillis } from "./ids.ts";
import type { Clock } from "./ports.ts";

/** The clocks of a system, as it gives them. */
export interface SystemClocks {
  /** Steady, with fraction; may stand still while the machine is suspended. */
  monotonicMs(): Millis;
  wallMs(): WallMillis;
  /** Since the machine was started, suspended or not; in steps of up to 10 ms. */
  uptimeMs(): Millis;
}

/** Above what rounding and a turn of another process between two readings make. */
const JUMP_MS = 20;

/** A shorter difference to the time since boot comes from its steps and from other processes. */
const SUSPENDED_MS_MIN = 50;

/** Where no clock runs on, the kernel takes the length of a suspend from one that counts seconds. */
const SUSPENDED_STEP_MS = 1_000;

export class SuspendAwareClock implements Clock {
  readonly #system: SystemClocks;
  #wallAheadMs: Millis;
  #uptimeAheadMs: Millis;
  #suspendedMs = 0;
  #awakeSinceMs = -Infinity;

  constructor(system: SystemClocks) {
    this.#system = system;
    this.#wallAheadMs = system.wallMs() - system.monotonicMs();
    // Another process between the two readings makes it too small; hardly three times.
    const measured = [this.#measureUptime(), this.#measureUptime(), this.#measureUptime()];
    this.#uptimeAheadMs = Math.max(...measured);
  }

  monotonicMs(): Millis {
    return this.#system.monotonicMs();
  }

  wallMs(): WallMillis {
    return this.#system.wallMs();
  }

  boottimeMs(): Millis {
    const nowMs = this.#system.monotonicMs();
    this.awakeSinceMs(nowMs);
    return nowMs + this.#suspendedMs;
  }

  /** By how much `boottimeMs` is ahead of `monotonicMs`. */
  suspendedMs(): Millis {
    this.awakeSinceMs(this.#system.monotonicMs());
    return this.#suspendedMs;
  }

  awakeSinceMs(nowMs: Millis): Millis {
    const wallAheadMs = this.#system.wallMs() - nowMs;
    if (Math.abs(wallAheadMs - this.#wallAheadMs) > JUMP_MS) {
      this.#wallAheadMs = wallAheadMs;
      this.#awakeSinceMs = nowMs;
      this.#countSuspended();
    }
    return this.#awakeSinceMs;
  }

  #countSuspended(): void {
    const uptimeAheadMs = this.#measureUptime();
    const suspendedMs = uptimeAheadMs - this.#uptimeAheadMs;
    if (suspendedMs < SUSPENDED_MS_MIN) return;
    this.#uptimeAheadMs = uptimeAheadMs;
    this.#suspendedMs += suspendedMs + SUSPENDED_STEP_MS;
  }

  #measureUptime(): Millis {
    return this.#system.uptimeMs() - this.#system.monotonicMs();
  }
}
