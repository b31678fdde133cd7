/**
 * Writes to the sockets of one tenant's subscribers, in slices. RATE covers replies, but one message can cause thousands
 * of writes, so those are charged. A connection that waits here collects further messages for the same write.
 */
import type { Millis } from "../../base/ids.ts";
import { TENANT_SLICE_MS } from "../../base/limits.ts";
import type { Scheduler } from "../../base/ports.ts";
import type { TenantTime } from "./tenant-time.ts";

/** The pause between two slices of a delayed tenant. A request needs several iterations of the event loop to get past. */
const PAUSE_MS: Millis = 10;

/** The pauses shrink with more waiting connections than this, because their replies and invalidations wait too. */
const PAUSED_CONNECTIONS = 500;

interface Output {
  flush(): void;
}

export class PushWriter {
  readonly #db: number;
  readonly #time: TenantTime;
  readonly #scheduler: Pick<Scheduler, "after" | "defer">;
  readonly #waiting = new Set<Output>();
  #usedMs = 0;
  #isScheduled = false;

  constructor(db: number, time: TenantTime, scheduler: Pick<Scheduler, "after" | "defer">) {
    this.#db = db;
    this.#time = time;
    this.#scheduler = scheduler;
  }

  write(output: Output): void {
    this.#waiting.add(output);
    this.#run();
  }

  #run(): void {
    for (const output of this.#waiting) {
      if (this.#usedMs >= TENANT_SLICE_MS) break;
      this.#waiting.delete(output);
      const mark = this.#time.start();
      output.flush();
      this.#usedMs += this.#time.stop(this.#db, mark);
    }
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    const part = Math.min(1, PAUSED_CONNECTIONS / this.#waiting.size);
    if (this.#time.delayMs(this.#db) === 0) this.#scheduler.defer(this.#startSlice);
    else this.#scheduler.after(Math.ceil(part * PAUSE_MS), this.#startSlice);
  }

  readonly #startSlice = (): void => {
    this.#isScheduled = false;
    this.#usedMs = 0;
    if (this.#waiting.size > 0) this.#run();
  };
}
