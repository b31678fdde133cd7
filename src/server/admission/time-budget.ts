/**
 * Limits the time that client work takes in one event loop iteration, so that consensus and heartbeats never wait long.
 * No count could do that, because a cold or throttled node is many times slower than a warm one.
 *
 * New input and each queue get a short turn in every iteration, so that none starves another. The queues also share as
 * much time as all other work has taken. A leader that is busy with its followers' requests could otherwise not even
 * refuse those of its own clients.
 */
import type { Millis } from "../../base/ids.ts";
import type { Clock, Scheduler } from "../../base/ports.ts";

/** The shortest turn, and the most time that the queues can save up. */
export const TURN_MS = { least: 10, most: 100 } as const;

export class TimeBudget {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #scheduler: Pick<Scheduler, "defer">;
  #endsAtMs: Millis = -Infinity;
  /** False if the present turn may have begun in an earlier iteration. */
  #isCurrent = false;
  /** The time that the queues had left at the end of their last turn, and when that was. */
  #savedMs: Millis = 0;
  #savedAtMs: Millis = 0;

  constructor(ports: {
    readonly clock: Pick<Clock, "monotonicMs">;
    readonly scheduler: Pick<Scheduler, "defer">;
  }) {
    this.#clock = ports.clock;
    this.#scheduler = ports.scheduler;
  }

  /** True if further client work may start in this iteration. */
  hasTime(): boolean {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs < this.#endsAtMs) return true;
    if (this.#isCurrent) return false;
    // A turn may span several short iterations, which saves a task in each.
    this.#isCurrent = true;
    this.#endsAtMs = nowMs + TURN_MS.least;
    this.#scheduler.defer(this.#iterationEnded);
    return true;
  }

  /** Runs the turn of a queue, which must stop once {@link hasTime} returns false. */
  spend(turn: () => void): void {
    const [endsAtMs, isCurrent] = [this.#endsAtMs, this.#isCurrent];
    const startMs = this.#clock.monotonicMs();
    const savedMs = Math.min(this.#savedMs + startMs - this.#savedAtMs, TURN_MS.most);
    this.#endsAtMs = startMs + Math.max(savedMs, TURN_MS.least);
    this.#isCurrent = true;
    turn();
    this.#savedAtMs = this.#clock.monotonicMs();
    this.#savedMs = Math.max(0, savedMs - (this.#savedAtMs - startMs));
    this.#endsAtMs = endsAtMs;
    this.#isCurrent = isCurrent;
  }

  readonly #iterationEnded = (): void => {
    this.#isCurrent = false;
  };
}
