/**
 * The clocks of one machine. The monotonic clock drifts at a limited, variable rate and, as on Linux, stops
 * while the machine is suspended. The wall clock and the uptime keep running. The wall clock may jump to any
 * value at any time.
 *
 * Each reading calls `onReading`, which lets the simulator stall the process at that point.
 */
import type { Clock } from "../../../src/base/ports.ts";
import { SuspendAwareClock } from "../../../src/base/scheduling/suspend-aware-clock.ts";
import type { EventQueue } from "../event-queue.ts";

const MILLION = 1_000_000;

/** The resolution of the uptime clock. */
const UPTIME_STEP_MS = 10;

export class NodeClock implements Clock {
  readonly #events: EventQueue;
  readonly #onReading: () => void;
  readonly #aware: SuspendAwareClock;
  /** The true time from which the clock runs at its current rate. It is in the future during a suspend. */
  #sinceUs: number;
  #monotonicAtMs: number;
  #ppm: number;
  #wallAheadMs: number;
  #suspendedMs = 0;
  #awakeSinceMs = -Infinity;

  constructor(
    events: EventQueue,
    start: {
      /** The initial monotonic time, which is arbitrary and differs after each restart. */
      readonly monotonicMs: number;
      readonly wallMs: number;
      /** The clock's drift, in parts per million. */
      readonly ppm: number;
      readonly onReading: () => void;
    },
  ) {
    this.#events = events;
    this.#onReading = start.onReading;
    this.#sinceUs = events.nowUs;
    this.#monotonicAtMs = start.monotonicMs;
    this.#ppm = start.ppm;
    this.#wallAheadMs = start.wallMs - start.monotonicMs;
    this.#aware = new SuspendAwareClock({
      monotonicMs: () => this.peekMs(),
      wallMs: () => this.#peekWallMs(),
      uptimeMs: () =>
        Math.floor((this.peekMs() + this.#suspendedMs) / UPTIME_STEP_MS) * UPTIME_STEP_MS,
    });
  }

  monotonicMs(): number {
    this.#onReading();
    return this.peekMs();
  }

  boottimeMs(): number {
    this.#onReading();
    return this.#aware.boottimeMs();
  }

  awakeSinceMs(nowMs: number): number {
    return this.#aware.awakeSinceMs(nowMs);
  }

  wallMs(): number {
    this.#onReading();
    return this.#peekWallMs();
  }

  /** Reads the monotonic clock for a checker, without triggering a stall. */
  peekMs(): number {
    const elapsedUs = Math.max(0, this.#events.nowUs - this.#sinceUs);
    return this.#monotonicAtMs + (elapsedUs * (1 + this.#ppm / MILLION)) / 1000;
  }

  /** The monotonic time since which the machine has really been awake. */
  get peekAwakeSinceMs(): number {
    return this.#awakeSinceMs;
  }

  /** The total time that the machine has been suspended. */
  get suspendedMs(): number {
    return this.#suspendedMs;
  }

  /** Returns the true microseconds that this clock needs to advance by `ms`. */
  trueUs(ms: number): number {
    return Math.ceil((ms * 1000) / (1 + this.#ppm / MILLION));
  }

  /** Changes the rate from now on. */
  drift(ppm: number): void {
    this.#monotonicAtMs = this.peekMs();
    this.#sinceUs = Math.max(this.#sinceUs, this.#events.nowUs);
    this.#ppm = ppm;
  }

  /** Shifts the wall clock. */
  jump(byMs: number): void {
    this.#wallAheadMs += byMs;
  }

  /** Suspends the machine for `ms`. The caller must ensure that nothing runs on it meanwhile. */
  suspend(ms: number): void {
    this.wake();
    this.#monotonicAtMs = this.peekMs();
    this.#awakeSinceMs = this.#monotonicAtMs;
    this.#sinceUs = this.#events.nowUs + ms * 1000;
    this.#slept(ms);
  }

  /** Ends a suspend early. */
  wake(): void {
    const leftUs = this.#sinceUs - this.#events.nowUs;
    if (leftUs <= 0) return;
    this.#sinceUs = this.#events.nowUs;
    this.#slept(-leftUs / 1000);
  }

  #slept(ms: number): void {
    this.#suspendedMs += ms;
    this.#wallAheadMs += ms;
  }

  #peekWallMs(): number {
    return Math.floor(this.peekMs() + this.#wallAheadMs);
  }
}
