/** Samples the time until a group grants, refuses or queues a lock request. Requests that are not sampled read no clock. */
import { Histogram, LATENCY_BUCKETS } from "../base/histogram.ts";
import type { Clock } from "../base/ports.ts";
import { wrapSink, type ReplySink } from "../group/request.ts";
import type { Operation } from "../machine/operation.ts";

export class AcquireTimer {
  readonly times = new Histogram(LATENCY_BUCKETS);
  /** Set this to time the next lock request. */
  isDue = false;

  /** Returns the sink to use for a write. Call it only while {@link isDue}. */
  sample(operation: Operation, sink: ReplySink, clock: Pick<Clock, "monotonicMs">): ReplySink {
    if (!mayAcquire(operation)) return sink;
    this.isDue = false;
    const startMs = clock.monotonicMs();
    return wrapSink(sink, (reply) => {
      this.times.record(clock.monotonicMs() - startMs);
      sink.resolve(reply);
    });
  }
}

/** True if the operation may acquire a lock. Every script counts, because many lock libraries use one. */
function mayAcquire(operation: Operation): boolean {
  const { kind } = operation;
  if (kind === "set") return operation.when === "nx";
  return kind === "lock-acquire" || kind === "lock-acquire-all" || kind === "eval";
}
