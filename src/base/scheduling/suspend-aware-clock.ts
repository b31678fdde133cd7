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
import type { Millis, WallMillis } from "../ids.ts";
import type { Clock } from "../ports.ts";

/** The raw clocks of the operating system. */
export interface SystemClocks {
  /** Fractional milliseconds. May stop while the machine is suspended. */
  monotonicMs(): Millis;
  wallMs(): WallMillis;
  /** The time since boot, including suspends, with a resolution of 10 ms or better. */
  uptimeMs(): Millis;
}

/** The threshold for a clock jump. Smaller differences come from rounding, or from preemption between readings. */
const JUMP_MS = 20;

/** The shortest suspend that is counted. Smaller differences come from the uptime's resolution or preemption. */
const SUSPENDED_MS_MIN = 50;

/** The margin added to each suspend, because the kernel may have measured it with a one-second resolution. */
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
    // Preemption between the two clock readings makes a sample too small, so take the largest of three.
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

  /** Returns the total time spent suspended, which is `boottimeMs` minus `monotonicMs`. */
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
