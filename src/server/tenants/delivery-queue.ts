/**
 * Runs the deliveries to subscribers and watchers, at once and in order until a slice of time is used up. The rest waits
 * in a {@link FairQueue} for the next iteration of the event loop, so that no fan-out keeps the node from other work.
 */
import { isWithinShare } from "../../base/fair-share.ts";
import type { Millis } from "../../base/ids.ts";
import { DELIVERY_BYTES_MAX, DELIVERY_WAIT_MS_MAX, SLICE_MS } from "../../base/limits.ts";
import type { Clock, Scheduler } from "../../base/ports.ts";
import type { Delivery } from "../../group/tenant-meter.ts";
import { FairQueue } from "../admission/fair-queue.ts";
import type { Flows } from "../admission/flows.ts";

/** The slice while several flows are active. A request needs several iterations of the event loop. */
export const SHARED_SLICE_MS: Millis = 2;

/** If the deliveries of a flow that is alone pile up, longer slices leave less time for its commands. */
const CATCH_UP_BYTES = DELIVERY_BYTES_MAX / 8;
const CATCH_UP_SLICE_MS: Millis = 4 * SLICE_MS;

/** Deliveries that run in order. */
interface Stream {
  /** The tenant's database, or 0 for all clients without a tenant. */
  readonly db: number;
  bytes: number;
}

interface Waiting {
  readonly stream: Stream;
  readonly delivery: Delivery;
  readonly sinceMs: Millis;
}

export class DeliveryQueue {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #scheduler: Pick<Scheduler, "defer">;
  readonly #flows: Pick<Flows, "isShared" | "get">;
  readonly #queue = new FairQueue<Stream, Waiting>();
  /** By database. Socket writes do not wait for a backlog of messages, because they also carry replies. */
  readonly #streams = { messages: new Map<number, Stream>(), writes: new Map<number, Stream>() };
  #bytes = 0;
  #usedMs = 0;
  #isRunning = false;
  #isScheduled = false;

  constructor(
    ports: {
      readonly clock: Pick<Clock, "monotonicMs">;
      readonly scheduler: Pick<Scheduler, "defer">;
    },
    flows: Pick<Flows, "isShared" | "get">,
  ) {
    this.#clock = ports.clock;
    this.#scheduler = ports.scheduler;
    this.#flows = flows;
  }

  add(db: number, kind: "messages" | "writes", delivery: Delivery): void {
    const streams = this.#streams[kind];
    const stream = streams.get(db) ?? { db, bytes: 0 };
    streams.set(db, stream);
    this.#queue.push(stream, { stream, delivery, sinceMs: this.#clock.monotonicMs() });
    stream.bytes += delivery.bytes;
    this.#bytes += delivery.bytes;
    // A delivery can resume a connection, whose commands add further deliveries.
    if (!this.#isRunning) this.#run(stream);
  }

  get #sliceMs(): Millis {
    if (this.#flows.isShared) return SHARED_SLICE_MS;
    return this.#bytes > CATCH_UP_BYTES ? CATCH_UP_SLICE_MS : SLICE_MS;
  }

  /** `grown` is the stream that has just got a delivery. */
  #run(grown?: Stream): void {
    this.#isRunning = true;
    let nowMs = this.#clock.monotonicMs();
    while (this.#usedMs < this.#sliceMs) {
      const waiting = this.#queue.next();
      if (waiting === undefined) break;
      const { stream, delivery } = waiting;
      const isFinished = delivery.step();
      const tookMs = this.#clock.monotonicMs() - nowMs;
      nowMs += tookMs;
      this.#usedMs += tookMs;
      this.#queue.charge(stream, tookMs);
      if (stream.db !== 0) this.#flows.get(stream.db).workMs += tookMs;
      if (isFinished) this.#remove(waiting);
    }
    for (const stream of grown === undefined ? this.#streams.messages.values() : [grown])
      this.#abandonIfOverLimit(stream, nowMs);
    this.#isRunning = false;
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#scheduler.defer(this.#startSlice);
  }

  readonly #startSlice = (): void => {
    this.#isScheduled = false;
    this.#usedMs = 0;
    if (!this.#queue.isEmpty) this.#run();
  };

  #abandonIfOverLimit(stream: Stream, nowMs: Millis): void {
    const lagMs = nowMs - (this.#queue.first(stream)?.sinceMs ?? nowMs);
    const hasRoom = isWithinShare(stream.bytes, DELIVERY_BYTES_MAX - this.#bytes);
    if (hasRoom && lagMs <= DELIVERY_WAIT_MS_MAX) return;
    const abandoned: Delivery[] = [];
    for (let first = this.#queue.first(stream); first; first = this.#queue.first(stream)) {
      this.#remove(first);
      abandoned.push(first.delivery);
    }
    for (const delivery of abandoned) delivery.abandon();
  }

  #remove({ stream, delivery }: Waiting): void {
    this.#queue.shift(stream);
    stream.bytes -= delivery.bytes;
    this.#bytes -= delivery.bytes;
  }
}
