/**
 * Ends the lock sessions of failed nodes, so that their unreachable clients do not block other clients.
 *
 * A group's leader ends the sessions of every node that has been silent for the session timeout. A new leader starts
 * the timeout afresh. A restarted node ends the sessions of its own earlier boots, whose connections no longer exist.
 *
 * The timeout is counted in ticks, so a node that resumes after a pause does not take all other nodes for failed.
 */
import type { GroupId, NodeId } from "../base/ids.ts";
import type { NodeContext } from "../router/node-context.ts";
import type { LockCleanups } from "../router/lock-cleanups.ts";

export class LostNodes {
  readonly #context: NodeContext;
  readonly #cleanups: LockCleanups;
  /** The tick at which the last message from each node arrived. */
  readonly #heardTick = new Map<NodeId, number>();
  /** For each group that this node leads, the tick at which its current term was first seen here. */
  readonly #leaderSinceTick = new Map<GroupId, number>();

  constructor(context: NodeContext, cleanups: LockCleanups) {
    this.#context = context;
    this.#cleanups = cleanups;
  }

  heard(node: NodeId): void {
    this.#heardTick.set(node, this.#context.tick);
  }

  /** Ends the sessions of lost nodes. Call this several times per session timeout. */
  run(): void {
    const { self, boot, tick, groups } = this.#context;
    for (const group of groups) {
      if (!group.leads) this.#leaderSinceTick.delete(group.id);
      else if (!this.#leaderSinceTick.has(group.id)) this.#leaderSinceTick.set(group.id, tick);
      const lost = new Map<NodeId, number>();
      for (const { node, boot: sessionBoot, endsMs } of group.machine.sessionViews()) {
        if (endsMs !== 0) continue;
        if (node === self) {
          if (sessionBoot < boot) lost.set(self, boot - 1);
        } else if (this.#isLost(group.id, node))
          lost.set(node, Math.max(sessionBoot, lost.get(node) ?? 0));
      }
      for (const [node, newestBoot] of lost) this.#endSessions(group.id, node, newestBoot);
    }
  }

  #isLost(group: GroupId, node: NodeId): boolean {
    const leaderSince = this.#leaderSinceTick.get(group);
    if (leaderSince === undefined) return false;
    const { tick, timings } = this.#context;
    const silentSince = Math.max(leaderSince, this.#heardTick.get(node) ?? -Infinity);
    return (tick - silentSince) * timings.tickMs >= timings.sessionTimeoutMs;
  }

  #endSessions(group: GroupId, node: NodeId, boot: number): void {
    const graceMs = this.#context.timings.sessionGraceMs;
    const name = `lost ${group} ${node} ${boot}`;
    this.#cleanups.do(group, { kind: "lock-node-lost", node, boot, graceMs }, { name });
  }
}
