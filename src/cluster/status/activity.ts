/**
 * Measures this node's activity for the charts of the dashboard. The counters travel in the periodic report to the peers,
 * so every node can chart the whole cluster. They are totals, so a lost report loses no counts.
 */
import type { Millis, NodeId } from "../../base/ids.ts";
import { AcquireTimer } from "../../router/acquire-timer.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { LockCollector } from "../../statistics/collector.ts";

export interface ErrorRate {
  readonly code: string;
  /** Describes an error with the code `ERR`. Absent if no description is known. */
  readonly cause?: string;
  /** The database of the clients' tenant, or 0. */
  readonly db: number;
  readonly perSecond: number;
}

export interface ClientCounts {
  readonly commands: number;
  readonly errors: number;
  /** The most frequent errors of the last seconds. */
  readonly topErrors: readonly ErrorRate[];
  readonly connections: number;
}

/** Sent to peers as JSON. Fields may be added, but never renamed. */
export interface NodeActivity extends ClientCounts {
  /** The totals start again when the node's boot counter changes. */
  readonly boot: number;
  /** The node's own monotonic time. */
  readonly atMs: Millis;
  readonly stateBytes: number;
  /** The counts of `LATENCY_BUCKETS`. */
  readonly acquireTimes: readonly number[];
  /** The counts of `LOCK_BUCKETS`. */
  readonly waits: readonly number[];
}

type Context = Pick<NodeContext, "self" | "boot" | "clock" | "members" | "reports"> & {
  readonly lockCollector: Pick<LockCollector, "waits"> | null;
  readonly stateBytes: number;
};

export class ActivityMeter {
  readonly timer = new AcquireTimer();
  /** Null until the node serves clients. */
  clientCounts: (() => ClientCounts) | null = null;
  readonly #context: Context;

  constructor(context: Context) {
    this.#context = context;
  }

  /** Samples one lock request per tick. */
  tick(): void {
    this.timer.isDue = true;
  }

  /** Returns this node's encoded activity, or an empty string if it serves no clients yet. */
  report(): string {
    const { boot, clock, lockCollector, stateBytes } = this.#context;
    if (this.clientCounts === null) return "";
    return JSON.stringify({
      ...this.clientCounts(),
      boot,
      atMs: Math.round(clock.monotonicMs()),
      stateBytes,
      acquireTimes: this.timer.times.counts,
      waits: lockCollector?.waits.counts ?? [],
    } satisfies NodeActivity);
  }

  /** Returns the last known activity of each member, including this node. */
  ofMembers(): Map<NodeId, NodeActivity> {
    const { self, members, reports } = this.#context;
    const known = new Map<NodeId, NodeActivity>();
    for (const { id } of members) {
      const text = id === self ? this.report() : (reports.of(id)?.activity ?? "");
      if (text !== "") known.set(id, JSON.parse(text) as NodeActivity);
    }
    return known;
  }
}
