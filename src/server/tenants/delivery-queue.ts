/**
 * The deliveries of one tenant, or of all clients without one. They run at once and in order until a slice of time is
 * used up. The rest waits for the next slice, so that no fan-out keeps the node from its heartbeats and other clients.
 */
import type { Millis } from "../../base/ids.ts";
import { DELIVERY_WAIT_MS_MAX } from "../../base/limits.ts";
import type { Delivery } from "../../group/tenant-meter.ts";
import type { Stopwatch } from "./stopwatch.ts";

export interface DeliveryHost {
  readonly stopwatch: Stopwatch;
  sliceMs(): Millis;
  nowMs(): Millis;
  charge(ms: Millis): void;
  /** Calls `start` when the next slice is due. */
  scheduleSlice(start: () => void): void;
  /** True if the queue may keep its {@link DeliveryQueue.bytes}. */
  hasRoom(): boolean;
  /** Adjusts the total size of all queues. `bytes` may be negative. */
  held(bytes: number): void;
}

interface Waiting {
  readonly delivery: Delivery;
  readonly sinceMs: Millis;
  next: Waiting | null;
}

export class DeliveryQueue {
  bytes = 0;
  readonly #host: DeliveryHost;
  #head: Waiting | null = null;
  #tail: Waiting | null = null;
  #usedMs = 0;
  #isRunning = false;
  #isScheduled = false;

  constructor(host: DeliveryHost) {
    this.#host = host;
  }

  /** How long the oldest delivery has waited. */
  get lagMs(): Millis {
    return this.#head === null ? 0 : this.#host.nowMs() - this.#head.sinceMs;
  }

  add(delivery: Delivery): void {
    const waiting = { delivery, sinceMs: this.#host.nowMs(), next: null };
    if (this.#tail === null) this.#head = waiting;
    else this.#tail.next = waiting;
    this.#tail = waiting;
    this.#count(delivery.bytes);
    // A delivery can resume a connection, whose commands add further deliveries.
    if (!this.#isRunning) this.#run();
  }

  #run(): void {
    const host = this.#host;
    this.#isRunning = true;
    const leftMs = host.sliceMs() - this.#usedMs;
    if (leftMs > 0) {
      const mark = host.stopwatch.mark();
      const end = mark + leftMs;
      for (let head = this.#head; head !== null; head = this.#head) {
        if (head.delivery.step()) this.#remove(head);
        if (this.#head !== null && host.stopwatch.mark() >= end) break;
      }
      const elapsedMs = host.stopwatch.stop(mark);
      this.#usedMs += elapsedMs;
      host.charge(elapsedMs);
    }
    if (this.#head !== null && (!host.hasRoom() || this.lagMs > DELIVERY_WAIT_MS_MAX))
      this.#abandonAll();
    this.#isRunning = false;
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    host.scheduleSlice(this.#startSlice);
  }

  readonly #startSlice = (): void => {
    this.#isScheduled = false;
    this.#usedMs = 0;
    if (this.#head !== null) this.#run();
  };

  #abandonAll(): void {
    const last = this.#tail;
    for (let head = this.#head; head !== null; head = head === last ? null : this.#head) {
      this.#remove(head);
      head.delivery.abandon();
    }
  }

  #remove(head: Waiting): void {
    this.#head = head.next;
    if (head.next === null) this.#tail = null;
    head.next = null;
    this.#count(-head.delivery.bytes);
  }

  #count(bytes: number): void {
    this.bytes += bytes;
    this.#host.held(bytes);
  }
}
