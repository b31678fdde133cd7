/**
 * The event loop of a process whose work takes time. Time advances inside a task, for its clocks and for everything that
 * it sends. Its timers and its input wait meanwhile. As in Node, an iteration runs those, and then the deferred tasks.
 */
import type { EventQueue } from "../event-queue.ts";

type Task = () => void;

export class Cpu {
  /** The total time of all work. */
  busyMs = 0;
  readonly #events: EventQueue;
  readonly #enter: (task: Task) => void;
  readonly #waiting = { input: [] as Task[], deferred: [] as Task[] };
  #phase: "input" | "deferred" = "deferred";
  /** The remaining tasks of the phase, last first. */
  #tasks: Task[] = [];
  #isAwake = false;

  /** `enter` runs a task in the process, after any pause. */
  constructor(events: EventQueue, enter: (task: Task) => void) {
    this.#events = events;
    this.#enter = enter;
  }

  add(phase: "input" | "deferred", task: Task): void {
    this.#waiting[phase].push(task);
    if (this.#isAwake) return;
    this.#isAwake = true;
    this.#continue();
  }

  /** Only a task of this process may call it. */
  work(ms: number): void {
    this.busyMs += ms;
    this.#events.runAhead(Math.round(ms * 1000));
  }

  #continue(): void {
    this.#events.in(0, () => this.#enter(this.#step));
  }

  readonly #step = (): void => {
    for (let turns = 0; turns < 2 && this.#tasks.length === 0; turns += 1) {
      this.#phase = this.#phase === "input" ? "deferred" : "input";
      this.#tasks = this.#waiting[this.#phase].splice(0).reverse();
    }
    const task = this.#tasks.pop();
    this.#isAwake = task !== undefined;
    task?.();
    if (this.#isAwake) this.#continue();
  };
}
