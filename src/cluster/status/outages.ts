/**
 * Tracks the outages of nodes and groups. Distinguishes an outage of a group from a problem of this node, for
 * readiness checks.
 *
 * A node that cannot serve a group should get no clients, but only if another node can do better. If a group has failed
 * for all nodes, taking them out of the load balancer would also stop the groups that still work.
 */
import type { GroupId, Millis, NodeId } from "../../base/ids.ts";
import type { Group } from "../../group/group.ts";
import { hasLeader } from "../../group/group.ts";
import type { NodeContext } from "../../router/node-context.ts";

/**
 * A peer's claim to reach a group's leader counts only if it arrives this many lease periods after this node lost that
 * leader, because nodes notice the loss at different times.
 */
const REPORT_DELAY_LEASES = 3;

export class Outages {
  readonly #context: NodeContext;
  /** For each leaderless group, the tick at which this node noticed. */
  readonly #leaderlessSince = new Map<GroupId, number>();
  /** For each member without a link, the monotonic time at which this node noticed. */
  #downSinceMs = new Map<NodeId, Millis>();

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** The groups whose leader this node can reach, for its report to the peers. */
  get reachableGroups(): readonly GroupId[] {
    return this.#context.groups.filter(hasLeader).map(({ id }) => id);
  }

  /** True if a voting replica on this node has lost its leader, which a peer still reaches. */
  get isCutOffFromLeader(): boolean {
    const { hosted, self } = this.#context;
    return hosted.some(
      (group) =>
        group.summary.leaderless &&
        !group.agreement.isQuarantined &&
        group.summary.members.some(({ id, voter }) => voter && id === self) &&
        this.#peerReachesLeader(group),
    );
  }

  /** Returns how long this node has had no link to a member, or null. */
  downMs(node: NodeId): Millis | null {
    const { clock, outbound } = this.#context;
    const sinceMs = this.#downSinceMs.get(node);
    return sinceMs === undefined || outbound.isConnected(node)
      ? null
      : Math.floor(clock.monotonicMs() - sinceMs);
  }

  /** Call this periodically. */
  run(): void {
    const { groups, tick, members, self, outbound, clock } = this.#context;
    const down = members.filter(({ id }) => id !== self && !outbound.isConnected(id));
    this.#downSinceMs = new Map(
      down.map(({ id }) => [id, this.#downSinceMs.get(id) ?? clock.monotonicMs()]),
    );
    for (const { id, summary } of groups) {
      if (!summary.leaderless) this.#leaderlessSince.delete(id);
      else if (!this.#leaderlessSince.has(id)) this.#leaderlessSince.set(id, tick);
    }
  }

  /**
   * Returns the groups that have no leader or reject writes on every node, while this node serves other groups. Empty
   * without placement, where all groups depend on the same nodes.
   */
  failedGroups(): ReadonlySet<GroupId> {
    const { groups, routes } = this.#context;
    if (routes.map.placement === undefined || this.#isInMinority()) return new Set();
    const works = (group: Group): boolean => hasLeader(group) && !group.summary.refusesWrites;
    if (!groups.some((group) => group.summary.slots.size > 0 && works(group))) return new Set();
    const failed = groups.filter((group) =>
      group.summary.leaderless ? !this.#peerReachesLeader(group) : group.summary.refusesWrites,
    );
    return new Set(failed.map(({ id }) => id));
  }

  /**
   * True if this node reaches fewer than half of the members. Exactly half is enough: three of six nodes must keep
   * serving when the other three fail.
   */
  #isInMinority(): boolean {
    const { members, self, outbound } = this.#context;
    const reached = members.filter(({ id }) => id === self || outbound.isConnected(id));
    return 2 * reached.length < members.length;
  }

  #peerReachesLeader({ id: group, summary }: Pick<Group, "id" | "summary">): boolean {
    const { members, reports, clock, tick, timings } = this.#context;
    const leaderlessMs = (tick - (this.#leaderlessSince.get(group) ?? tick)) * timings.tickMs;
    const sinceMs = clock.monotonicMs() - leaderlessMs + REPORT_DELAY_LEASES * summary.leaseMs;
    return members.some(({ id }) => reports.reachesLeader(id, group, sinceMs));
  }
}
