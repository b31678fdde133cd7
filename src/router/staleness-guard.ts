/**
 * Detects when messages from other nodes may be stale.
 *
 * After a pause of this process or of the network, the delayed messages arrive at once and look current. One of them
 * could be the grant of a lock whose lease has already expired.
 *
 * Notifications depend on this guard. A reply does not, because it cannot be older than its request: `LockRequest`
 * measures that round trip, which also covers a leader that this node does not know yet, and a repeated reply.
 */
import type { GroupId, Millis, NodeId } from "../base/ids.ts";
import type { NodeContext } from "./node-context.ts";

/** Called if messages from the group's leader may have been delayed since `sinceMs`. */
type OnDelay = (group: GroupId, sinceMs: Millis) => void;

/** A message counts as current if it cannot be older than this. A leader sends more than one heartbeat in this time. */
export function promptMs({ groups }: NodeContext): Millis {
  return (groups[0]?.summary.leaseMs ?? 0) / 2;
}

export class StalenessGuard {
  readonly #context: NodeContext;
  readonly #onDelay: OnDelay;
  readonly #heardMs = new Map<NodeId, Millis>();
  /** For each group, the leader that sent its latest summary, and when that arrived. */
  readonly #summaries = new Map<GroupId, { readonly leader: NodeId; readonly atMs: Millis }>();
  /** The last time at which this process is known to have been running. */
  #ranMs: Millis;

  constructor(context: NodeContext, onDelay: OnDelay) {
    this.#context = context;
    this.#onDelay = onDelay;
    this.#ranMs = context.clock.boottimeMs();
  }

  /** Records that a peer was heard from. Call it before processing the peer's messages. */
  heard(node: NodeId): void {
    this.tick();
    const beforeMs = this.#heardMs.get(node) ?? this.#ranMs;
    this.#heardMs.set(node, this.#ranMs);
    if (this.#ranMs - beforeMs <= this.#silenceMs) return;
    for (const { id, summary } of this.#context.groups) {
      // After such a long silence, also check groups without a leader, because that node may have been their
      // leader.
      if (summary.leader === node || summary.leader === 0) this.#onDelay(id, beforeMs);
    }
  }

  /**
   * Records a summary from a group's current leader. A node without a replica notices no election, so {@link heard}
   * misses the silence of a node that became the leader meanwhile. Its term began after its predecessor's last summary.
   */
  heardSummary(group: GroupId, leader: NodeId, isRemote: boolean): void {
    const last = this.#summaries.get(group);
    this.#summaries.set(group, { leader, atMs: this.#ranMs });
    if (!isRemote || last === undefined || last.leader === leader) return;
    if (this.#ranMs - last.atMs > this.#silenceMs) this.#onDelay(group, last.atMs);
  }

  tick(): void {
    const nowMs = this.#context.clock.boottimeMs();
    const ranMs = this.#ranMs;
    this.#ranMs = nowMs;
    if (nowMs - ranMs <= this.#silenceMs) return;
    for (const { id } of this.#context.groups) this.#onDelay(id, ranMs);
  }

  get #silenceMs(): Millis {
    return promptMs(this.#context);
  }
}
