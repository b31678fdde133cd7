/**
 * A process on a simulated machine, which runs one process at a time. It is an event loop that can be killed
 * between any two effects, paused, or stalled in the middle of a function.
 *
 * - **Crash.** After a given number of port calls, the call throws {@link Killed}, which unwinds to this
 *   class. The process's memory is left to the garbage collector. The disk and the network keep the data that
 *   they have already received.
 * - **Pause.** Events wait until the pause ends, as with SIGSTOP.
 * - **Stall.** At a clock reading, the rest of the simulation runs for a while without this process, as when
 *   the kernel preempts it between two instructions.
 * - **Slow CPU.** Its work takes time, see {@link Cpu}. Do not combine this with stalls.
 */
import type { Scheduler } from "../../../src/base/ports.ts";
import type { Event, EventQueue } from "../event-queue.ts";
import { Cpu } from "./cpu.ts";
import type { NodeClock } from "./node-clock.ts";

/** Thrown to kill a process in the middle of a call. It is not a failure, and only `SimProcess` sees it. */
export class Killed extends Error {
  override readonly name = "Killed";
}

/** The minimum delay of a Node.js timer. */
const TIMER_MS_MIN = 1;

/** The delay before an event for a busy process is retried. */
const BUSY_AGAIN_US = 200;

/** The duration of an event loop iteration. */
export interface ProcessTiming {
  /** The delay of deferred tasks, in virtual microseconds. */
  readonly turnUs: number;
}

export class SimProcess {
  readonly #events: EventQueue;
  readonly #timing: ProcessTiming;
  readonly #onKilled: () => void;
  #cpu: Cpu | null = null;
  #alive = true;
  #busy = false;
  #pausedUntilUs = 0;
  /** The tasks that arrived during a pause, in order. */
  #held: (() => void)[] = [];
  #callsUntilKilled = 0;
  /** True once `kill` has been called. Unlike a crash scheduled by `killAfter`, this cannot be cancelled. */
  #isDoomed = false;
  #readingsUntilStall = 0;
  #stallUs = 0;
  #stalledUntilUs = 0;
  /** The start time of the current or most recent event. */
  #enteredUs = 0;
  /** Stalls that happened; for the tally. */
  stalls = 0;

  constructor(events: EventQueue, timing: ProcessTiming, onKilled: () => void) {
    this.#events = events;
    this.#timing = timing;
    this.#onKilled = onKilled;
  }

  get alive(): boolean {
    return this.#alive;
  }

  /** The true start time of the current or most recent event. */
  get enteredUs(): number {
    return this.#enteredUs;
  }

  /** Whether it could run an event now. */
  get running(): boolean {
    return this.#alive && !this.#busy && this.#pausedUntilUs <= this.#events.nowUs;
  }

  /** Runs `task` in this process after `delayUs`, or later if it is busy or paused. A dead process runs nothing. */
  post(delayUs: number, task: () => void): Event {
    return this.#events.in(delayUs, () => {
      if (this.#cpu === null) this.#attempt(task);
      else this.#cpu.add("input", task);
    });
  }

  slowDown(): Cpu {
    return (this.#cpu ??= new Cpu(this.#events, (task) => this.#attempt(task)));
  }

  /** Runs `task` outside the process after `delayUs`, even during a pause, unless the process has died. */
  outside(delayUs: number, task: () => void): void {
    this.#events.in(delayUs, () => {
      if (this.#alive) task();
    });
  }

  /** Runs `task` in this process now; it must be running. */
  enter(task: () => void): void {
    this.#busy = true;
    this.#enteredUs = this.#events.nowUs;
    try {
      task();
    } catch (thrown) {
      if (!(thrown instanceof Killed)) throw thrown;
      this.#die();
    } finally {
      this.#busy = false;
    }
  }

  /** Kills the process now or, if it is running an event, at its next port call. */
  kill(): void {
    this.#isDoomed = true;
    if (this.#busy) this.#callsUntilKilled = 1;
    else this.#die();
  }

  /** Dies now. Only code that runs in this process may call it. */
  exit(): never {
    throw new Killed();
  }

  /** Dies at the `calls`-th call of a port from now. */
  killAfter(calls: number): void {
    this.#callsUntilKilled = calls;
  }

  pause(forUs: number): void {
    this.#pausedUntilUs = Math.max(this.#pausedUntilUs, this.#events.nowUs + forUs);
    this.#events.in(forUs, () => {
      if (this.#pausedUntilUs <= this.#events.nowUs) this.#takeUp();
    });
  }

  /** Ends a pause, runs the queued tasks first, and cancels any scheduled crash or stall. */
  resume(): void {
    this.#pausedUntilUs = 0;
    this.#takeUp();
    this.#callsUntilKilled = this.#isDoomed ? 1 : 0;
    this.#readingsUntilStall = 0;
  }

  /** Schedules a stall of `forUs` at the `readings`-th clock reading from now. */
  stallAfter(readings: number, forUs: number): void {
    this.#readingsUntilStall = readings;
    this.#stallUs = forUs;
  }

  /** Call this on every port call. It triggers a scheduled crash. */
  called(): void {
    if (this.#callsUntilKilled === 0) return;
    this.#callsUntilKilled -= 1;
    if (this.#callsUntilKilled === 0 && this.#busy) throw new Killed();
  }

  /** Call this on every clock reading. It triggers a scheduled stall. */
  read(): void {
    if (this.#readingsUntilStall === 0 || !this.#busy) return;
    this.#readingsUntilStall -= 1;
    if (this.#readingsUntilStall > 0) return;
    this.stalls += 1;
    this.#stalledUntilUs = this.#events.nowUs + this.#stallUs;
    this.#events.runUntil(this.#stalledUntilUs);
  }

  /** The scheduler port of this process, its timers on `clock`. */
  scheduler(clock: NodeClock): Scheduler {
    return {
      defer: (task) => {
        if (this.#cpu === null) this.post(this.#timing.turnUs, task);
        else this.#cpu.add("deferred", task);
      },
      after: (delayMs, task) => {
        // Cancelling the event is not enough, because its task may already be waiting for a pause to end.
        let wanted = true;
        const wait = (waitMs: number): Event => {
          const { suspendedMs } = clock;
          const dueMs = clock.peekMs() + waitMs;
          return this.post(clock.trueUs(waitMs), () => {
            if (!wanted) return;
            // Timers use the monotonic clock, which stops while the machine is suspended.
            const leftMs = clock.suspendedMs > suspendedMs ? dueMs - clock.peekMs() : 0;
            if (leftMs > 0) event = wait(leftMs);
            else task();
          });
        };
        let event = wait(Math.max(TIMER_MS_MIN, delayMs));
        return () => {
          wanted = false;
          this.#events.cancel(event);
        };
      },
    };
  }

  #die(): void {
    if (!this.#alive) return;
    this.#alive = false;
    this.#onKilled();
  }

  #attempt(task: () => void): void {
    if (!this.#alive) return;
    if (this.#busy) {
      // The process is stalled inside an event, so retry afterwards. Stalls nest: if another process stalls meanwhile,
      // this one cannot continue before that one does.
      const leftUs = this.#stalledUntilUs + 1 - this.#events.nowUs;
      this.#events.in(Math.max(leftUs, BUSY_AGAIN_US), () => {
        this.#attempt(task);
      });
      return;
    }
    if (this.#pausedUntilUs > this.#events.nowUs) {
      this.#held.push(task);
      return;
    }
    this.enter(task);
  }

  #takeUp(): void {
    const held = this.#held;
    this.#held = [];
    for (const task of held) {
      this.#events.in(0, () => {
        this.#attempt(task);
      });
    }
  }
}
