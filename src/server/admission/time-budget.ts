/**
 * Limits the time that client work takes in one event loop iteration, so that consensus and heartbeats never wait long.
 * No count could do that, because a cold or throttled node is many times slower than a warm one.
 *
 * New input and each queue get a short turn in every iteration, so that none starves another. The intake and the fair
 * queue each also save up as much time as all other work takes. A leader that is busy with its followers' requests could
 * otherwise not even refuse those of its own clients, and refusals could keep renewals and releases from starting.
 */
import type { Millis } from "../../base/ids.ts";
import type { Clock, Scheduler } from "../../base/ports.ts";

/** The shortest turn, and the most time that each queue can save up. */
export const TURN_MS = { least: 10, most: { intake: 100, fair: 50 } } as const;

export class TimeBudget {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #scheduler: Pick<Scheduler, "defer">;
  #endsAtMs: Millis = -Infinity;
  /** False if the present turn may have begun in an earlier iteration. */
  #isCurrent = false;
  /** The time that each queue had left at the end of its last turn, and when that was. */
  readonly #saved = { intake: { ms: 0, atMs: 0 }, fair: { ms: 0, atMs: 0 } };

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
  spend(queue: keyof typeof TURN_MS.most, turn: () => void): void {
    const saved = this.#saved[queue];
    const [endsAtMs, isCurrent] = [this.#endsAtMs, this.#isCurrent];
    const startMs = this.#clock.monotonicMs();
    const savedMs = Math.min(saved.ms + startMs - saved.atMs, TURN_MS.most[queue]);
    this.#endsAtMs = startMs + Math.max(savedMs, TURN_MS.least);
    this.#isCurrent = true;
    turn();
    saved.atMs = this.#clock.monotonicMs();
    saved.ms = Math.max(0, savedMs - (saved.atMs - startMs));
    this.#endsAtMs = endsAtMs;
    this.#isCurrent = isCurrent;
  }

  readonly #iterationEnded = (): void => {
    this.#isCurrent = false;
  };
}
