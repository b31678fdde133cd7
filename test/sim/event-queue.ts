/**
 * Virtual time: the event queue that drives the whole simulation on one thread.
 *
 * Time is a whole number of microseconds since the run began. It jumps from event to event, so idle time
 * costs nothing. Events with the same time run one after another, in the order they were scheduled.
 */
import { Heap, NOT_IN_HEAP } from "../../src/base/collections/heap.ts";

/** A scheduled event. */
export interface Event {
  readonly atUs: number;
  readonly sequence: number;
  readonly run: () => void;
  heapIndex: number;
}

function before(left: Event, right: Event): boolean {
  return left.atUs === right.atUs ? left.sequence < right.sequence : left.atUs < right.atUs;
}

/** This many events at one instant indicate an infinite loop. */
const AT_ONCE_MAX = 200_000;

/** Thrown when virtual time cannot advance. */
export class Livelock extends Error {
  override readonly name = "Livelock";
}

export class EventQueue {
  readonly #agenda = new Heap<Event>(before, ({ atUs }) => atUs);
  /** Events without a delay, in order. They are frequent, and would pass through every level of the heap twice. */
  readonly #immediate: Event[] = [];
  #nowUs = 0;
  /** The time that the running event has taken. */
  #aheadUs = 0;
  #sequence = 0;
  #ran = 0;
  #atOnce = 0;

  /** The true time, which the simulated nodes cannot read. */
  get nowUs(): number {
    return this.#nowUs + this.#aheadUs;
  }

  get nowMs(): number {
    return this.nowUs / 1000;
  }

  /** How many events have run. */
  get ran(): number {
    return this.#ran;
  }

  /** Runs `run` once, `delayUs` from now; whole microseconds, at least 0. */
  in(delayUs: number, run: () => void): Event {
    this.#sequence += 1;
    const atUs = this.nowUs + (delayUs > 0 ? Math.floor(delayUs) : 0);
    const event: Event = { atUs, sequence: this.#sequence, run, heapIndex: NOT_IN_HEAP };
    if (atUs === this.#nowUs) this.#immediate.push(event);
    else this.#agenda.push(event);
    return event;
  }

  /** Advances the time for the rest of the running event, and so delays the events that it schedules. No other is delayed. */
  runAhead(us: number): void {
    this.#aheadUs += us;
  }

  /** Cancels an event if it has not run yet. */
  cancel(event: Event): void {
    if (event.heapIndex !== NOT_IN_HEAP) this.#agenda.remove(event);
    else if (this.#immediate.includes(event))
      this.#immediate.splice(this.#immediate.indexOf(event), 1);
  }

  /**
   * Runs all events due by `endUs` and advances the time to `endUs`. If an event calls this, that event is
   * suspended while the others run.
   */
  runUntil(endUs: number): void {
    for (let next = this.#next(); next !== null && next.atUs <= endUs; next = this.#next()) {
      this.#run(next);
    }
    if (endUs > this.#nowUs) this.#nowUs = endUs;
  }

  /** Runs the next event. */
  step(): void {
    const event = this.#next();
    if (event === null) throw new Livelock("no event is left");
    this.#run(event);
  }

  #next(): Event | null {
    const delayed = this.#agenda.peek();
    if (this.#immediate.length === 0) return delayed;
    const immediate = this.#immediate[0] as Event;
    return delayed !== null && before(delayed, immediate) ? delayed : immediate;
  }

  #run(event: Event): void {
    if (event.heapIndex === NOT_IN_HEAP) this.#immediate.shift();
    else this.#agenda.remove(event);
    if (event.atUs > this.#nowUs) {
      this.#nowUs = event.atUs;
      this.#atOnce = 0;
    }
    this.#ran += 1;
    this.#atOnce += 1;
    if (this.#atOnce > AT_ONCE_MAX) {
      throw new Livelock(`${AT_ONCE_MAX} events at ${this.nowMs} ms and no end`);
    }
    event.run();
    this.#aheadUs = 0;
  }
}
