/**
 * The clocks of one machine. The monotonic one runs at a rate near true, which may change within
 * bounds, and stands still while the machine is suspended, as Linux has it. The wall clock and the time
 * since boot run on; the wall clock is set to anything at any time.
 *
 * A reading is also a moment at which the process may have been held up since the instruction
 * before: `onReading` is the seam for that.
 */
import type { Clock } from "../../../src/base/ports.ts";
import { SuspendAwareClock } from "../../../src/base/suspend-aware-clock.ts";
import type { EventQueue } from "../event-queue.ts";

const MILLION = 1_000_000;

/** The time since boot comes in such steps. */
const UPTIME_STEP_MS = 10;

export class NodeClock implements Clock {
  readonly #events: EventQueue;
  readonly #onReading: () => void;
  readonly #aware: SuspendAwareClock;
  /** The last change of its course; ahead of the present while the machine is suspended. */
  #sinceUs: number;
  #monotonicAtMs: number;
  #ppm: number;
  #wallAheadMs: number;
  #suspendedMs = 0;
  #awakeSinceMs = -Infinity;

  constructor(
    events: EventQueue,
    start: {
      /** What the monotonic clock shows now; arbitrary, and another one after each restart. */
      readonly monotonicMs: number;
      readonly wallMs: number;
      /** How far its rate is from true, in parts per million. */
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

  /** The monotonic clock as a checker reads it: without holding anybody up. */
  peekMs(): number {
    const elapsedUs = Math.max(0, this.#events.nowUs - this.#sinceUs);
    return this.#monotonicAtMs + (elapsedUs * (1 + this.#ppm / MILLION)) / 1000;
  }

  /** Since when, by the monotonic clock, the machine has in truth not been suspended. */
  get peekAwakeSinceMs(): number {
    return this.#awakeSinceMs;
  }

  /** For how long the machine has been suspended, all in all. */
  get suspendedMs(): number {
    return this.#suspendedMs;
  }

  /** True microseconds until this clock has gone on by `ms`. */
  trueUs(ms: number): number {
    return Math.ceil((ms * 1000) / (1 + this.#ppm / MILLION));
  }

  /** Changes the rate from now on. */
  drift(ppm: number): void {
    this.#monotonicAtMs = this.peekMs();
    this.#sinceUs = Math.max(this.#sinceUs, this.#events.nowUs);
    this.#ppm = ppm;
  }

  /** Somebody sets the wall clock. */
  jump(byMs: number): void {
    this.#wallAheadMs += byMs;
  }

  /** The machine is suspended for `ms` from now, during which nothing on it may run. */
  suspend(ms: number): void {
    this.wake();
    this.#monotonicAtMs = this.peekMs();
    this.#awakeSinceMs = this.#monotonicAtMs;
    this.#sinceUs = this.#events.nowUs + ms * 1000;
    this.#slept(ms);
  }

  /** The machine wakes up before its time. */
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
