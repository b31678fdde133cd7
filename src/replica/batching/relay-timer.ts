/** Decides when leaders relay their entries to the followers outside the fastest majority. All groups share one timer. */
import type { PeerContext } from "../../group/context.ts";
import type { GroupReplica } from "../group-replica.ts";
import { BUSY_RELAY_INTERVAL_MS, RELAY_INTERVAL_MS } from "./thresholds.ts";

export class RelayTimer {
  readonly #context: PeerContext;
  readonly #wake: (group: GroupReplica) => void;
  readonly #relaying = new Set<GroupReplica>();
  /** When all groups last had to relay their entries. */
  #relayedMs = -Infinity;

  constructor(context: PeerContext, wake: (group: GroupReplica) => void) {
    this.#context = context;
    this.#wake = wake;
  }

  add(group: GroupReplica): void {
    const isFirst = this.#relaying.size === 0;
    this.#relaying.add(group);
    if (!isFirst) return;
    this.#context.scheduler.after(RELAY_INTERVAL_MS, () => {
      const nowMs = this.#context.clock.monotonicMs();
      const mayDefer = nowMs - this.#relayedMs < BUSY_RELAY_INTERVAL_MS;
      if (!mayDefer) this.#relayedMs = nowMs;
      for (const each of this.#relaying) {
        each.paxos.relay(mayDefer);
        this.#wake(each);
      }
      this.#relaying.clear();
    });
  }
}
