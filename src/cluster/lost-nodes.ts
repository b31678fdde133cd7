/**
 * Ends the sessions of nodes that are gone, so that nobody waits behind clients that cannot be told.
 *
 * The leader of each group looks which nodes have sessions there and which of those it has not heard
 * for the session timeout; one that has only just taken over gives everybody the whole time first. A
 * node that was started anew ends what its earlier starts have left, since those connections are gone.
 *
 * Time is counted in ticks: a node that was paused does not believe that all others fell silent.
 */
import type { GroupId, NodeId } from "../base/ids.ts";
import type { NodeContext } from "../router/node-context.ts";
import type { LockCleanups } from "../router/lock-cleanups.ts";

export class LostNodes {
  readonly #context: NodeContext;
  readonly #cleanups: LockCleanups;
  /** The last tick in which each node was heard. */
  readonly #heardTick = new Map<NodeId, number>();
  /** Since when this node has led each group without a break. */
  readonly #ledSinceTick = new Map<GroupId, number>();

  constructor(context: NodeContext, cleanups: LockCleanups) {
    this.#context = context;
    this.#cleanups = cleanups;
  }

  /** A node has sent something. */
  heard(node: NodeId): void {
    this.#heardTick.set(node, this.#context.tick);
  }

  /** Looks for lost nodes; called several times in a session timeout. */
  run(): void {
    const { self, boot, tick, groups } = this.#context;
    for (const group of groups) {
      if (!group.leads) this.#ledSinceTick.delete(group.id);
      else if (!this.#ledSinceTick.has(group.id)) this.#ledSinceTick.set(group.id, tick);
      const lost = new Map<NodeId, number>();
      for (const { node, boot: itsBoot, endsMs } of group.machine.sessionViews()) {
        if (endsMs !== 0) continue;
        if (node === self) {
          if (itsBoot < boot) lost.set(self, boot - 1);
        } else if (this.#isLost(group.id, node))
          lost.set(node, Math.max(itsBoot, lost.get(node) ?? 0));
      }
      for (const [node, newestBoot] of lost) this.#end(group.id, node, newestBoot);
    }
  }

  #isLost(group: GroupId, node: NodeId): boolean {
    const ledSince = this.#ledSinceTick.get(group);
    if (ledSince === undefined) return false;
    const { tick, timings } = this.#context;
    const silentSince = Math.max(ledSince, this.#heardTick.get(node) ?? -Infinity);
    return (tick - silentSince) * timings.tickMs >= timings.sessionTimeoutMs;
  }

  #end(group: GroupId, node: NodeId, boot: number): void {
    const graceMs = this.#context.timings.sessionGraceMs;
    const name = `lost ${group} ${node} ${boot}`;
    this.#cleanups.do(group, { kind: "lock-node-lost", node, boot, graceMs }, { name });
  }
}
