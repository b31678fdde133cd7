/**
 * Remembers which nodes have just left the cluster, so that PAXOS.ADDNODE does not add them back too early.
 *
 * A removal discards the node's stored replies [G3]. If the node were admitted again while it still resends a write
 * whose reply it has missed, that write would run twice. The node stops resending when the write times out.
 */
import type { Millis, NodeId } from "../../base/ids.ts";
import type { Member } from "../../paxos/members.ts";
import type { NodeContext } from "../../router/node-context.ts";

/** The other groups follow group 0 with a delay, and accept the node's writes until then. */
const FOLLOW_MS: Millis = 1_000;

export class RecentRemovals {
  readonly #context: NodeContext;
  #members: readonly Member[] = [];
  readonly #removedTick = new Map<NodeId, number>();

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** Call this once per tick. */
  observe(): void {
    const { members, reports, tick } = this.#context;
    if (members === this.#members) return;
    for (const { id } of this.#members) {
      // A node that has never reported, for example because its address was mistyped, is not waited for.
      const hasLeft = !members.some((member) => member.id === id);
      if (hasLeft && reports.of(id) !== undefined) this.#removedTick.set(id, tick);
    }
    this.#members = members;
  }

  /** True if the node may still resend writes from before its removal. */
  mayResend(node: NodeId): boolean {
    this.observe();
    const { tick, timings } = this.#context;
    const sinceMs = (tick - (this.#removedTick.get(node) ?? -Infinity)) * timings.tickMs;
    return sinceMs < timings.requestTimeoutMs + FOLLOW_MS;
  }
}
