/**
 * The budgets for heavy operations that all groups of a node share. They are withheld while a peer has not read its large
 * replies, because the transport drops what does not fit into its queue, and a write cannot produce its reply again.
 */
import type { Millis, NodeId } from "../base/ids.ts";
import {
  CONGESTION_WAIT_MS_MAX,
  PENDING_READ_BYTES_MAX,
  SLICE_MS,
  SLICE_REPLY_BYTES,
} from "../base/limits.ts";
import type { Clock } from "../base/ports.ts";
import { UNMETERED } from "../group/tenant-meter.ts";
import type { ReplicaOptions } from "./options.ts";
import { SliceBudget } from "./slice-budget.ts";
import { SlowScripts } from "./slow-scripts.ts";

type Options = Pick<ReplicaOptions, "transport" | "slice" | "tenantMeter" | "electionTimeoutMs">;

export class CycleBudgets {
  readonly entries: SliceBudget;
  /** For the reads that bypass the log. They have their own budget, so that they cannot starve the log. */
  readonly reads: SliceBudget;
  readonly slowScripts: SlowScripts;
  /** True if this cycle waits for a peer. */
  isWithheld = false;
  readonly #clock: Clock;
  readonly #transport: Options["transport"];
  /** For each peer that may have unread large replies, the time of the first one. */
  readonly #unreadSinceMs = new Map<NodeId, Millis>();

  constructor(clock: Clock, options: Options) {
    const { transport, slice, tenantMeter = UNMETERED, electionTimeoutMs = Infinity } = options;
    this.slowScripts = new SlowScripts(electionTimeoutMs);
    this.#clock = clock;
    this.#transport = transport;
    this.entries = new SliceBudget(
      clock,
      { ms: SLICE_MS, bytes: SLICE_REPLY_BYTES, ...slice },
      tenantMeter,
      this.slowScripts,
    );
    this.reads = new SliceBudget(
      clock,
      { ms: SLICE_MS, bytes: PENDING_READ_BYTES_MAX, ...slice },
      tenantMeter,
      this.slowScripts,
    );
  }

  sentLargeReply(to: NodeId): void {
    if (!this.#unreadSinceMs.has(to)) this.#unreadSinceMs.set(to, this.#clock.monotonicMs());
  }

  renew(): void {
    this.isWithheld = false;
    for (const [peer, sinceMs] of this.#unreadSinceMs) {
      if (this.#transport?.isCongested?.(peer) !== true) this.#unreadSinceMs.delete(peer);
      else if (this.#clock.monotonicMs() - sinceMs < CONGESTION_WAIT_MS_MAX) this.isWithheld = true;
    }
    this.entries.renew(this.isWithheld);
    this.reads.renew(this.isWithheld);
  }
}
