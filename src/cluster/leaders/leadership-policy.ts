/**
 * Decides when this node transfers the leadership of a group.
 *
 * Each group has a preferred leader, which spreads the leaders evenly over the nodes that PAXOS.PREFER has named, or
 * otherwise over all nodes. A node that is shutting down or has a failing disk transfers all its groups to other nodes.
 * So does a degraded node, and a node that is quarantined in group 0, because it learns of no new members.
 *
 * Groups return to their preferred leader one at a time (a _handback_). The preferred node must be healthy, caught up and
 * have been connected for `steadyMs`. The current leader must also have led for `steadyMs`, because the preferred node
 * may have just given the group away for a good reason. An unstable node must also finish its {@link Probation}, so that
 * it cannot cause endless leader changes.
 */
import type { GroupId, Millis, NodeId, LogIndex } from "../../base/ids.ts";
import type { NodeContext } from "../../router/node-context.ts";
import type { HostedGroup } from "../../group/hosted-group.ts";
import { isPreferred, preferenceOf } from "../../machine/cluster/leader-preference.ts";
import { Probation } from "../health/probation.ts";
import { ManualHandovers } from "./manual-handovers.ts";
import { spreadLeaders } from "./spread-leaders.ts";

/**
 * A follower counts as caught up if it lags by at most this many log entries. The leader learns a follower's progress
 * only from heartbeats, and a busy group commits hundreds of entries between two heartbeats.
 */
export const CAUGHT_UP_LAG_MAX = 1_024;

/** How long a leader with a failing disk waits for other nodes to report that their disks are failing too. */
const DISK_REPORT_WAIT_MS: Millis = 300;

const SUCCESSOR_RANKS = { healthy: 0, probation: 1, degraded: 2 } as const;

/** Returns a group's voters, rotated by the group id so that the preferred leader comes first. */
function votersByPreference(group: HostedGroup): readonly NodeId[] {
  return rotated(votersOf(group), group.id);
}

function votersOf({ summary }: HostedGroup): readonly NodeId[] {
  return summary.members.filter(({ voter }) => voter).map(({ id }) => id);
}

function rotated(nodes: readonly NodeId[], by: number): readonly NodeId[] {
  const first = by % Math.max(1, nodes.length);
  return [...nodes.slice(first), ...nodes.slice(0, first)];
}

/** Returns the node that should lead a group if the operator prefers none, or 0 if the group has no voters. */
export function preferredLeader(group: HostedGroup): NodeId {
  return votersByPreference(group)[0] ?? 0;
}

/** Only the group's leader may call this, because followers do not know each other's progress. */
export function isCaughtUp(group: HostedGroup, node: NodeId): boolean {
  return lagOf(group, node) <= CAUGHT_UP_LAG_MAX;
}

function lagOf({ summary, progress }: HostedGroup, node: NodeId): number {
  return summary.chosenIndex - progress.chosenAt(node);
}

export class LeadershipPolicy {
  readonly manual: ManualHandovers;
  readonly #context: NodeContext;
  /** The tick at which each peer connected. */
  readonly #connectedSince = new Map<NodeId, number>();
  /** For each group and learner, the tick at which the learner was first seen to be caught up. */
  readonly #caughtUpSince = new Map<string, number>();
  /** The peers that have vanished while they led a group. A node reports its other faults itself. */
  readonly #crashed = new Map<NodeId, Probation>();
  /** For each group that this node leads, the tick at which this policy first saw it lead or last tried a handback. */
  readonly #leaderSince = new Map<GroupId, number>();
  #lastHandbackTick = 0;
  /** The version of the leader preference to which {@link #crashed} refers. */
  #preferenceVersion = 0;
  /** The tick at which this node's disk started failing, or null while the disk works. */
  #diskFailedTick: number | null = null;
  /** For each group, the log index whose commit proves that a majority can write without this node's disk. */
  readonly #proofIndexes = new Map<GroupId, LogIndex>();

  constructor(context: NodeContext) {
    this.#context = context;
    this.manual = new ManualHandovers(context);
  }

  connected(peer: NodeId): void {
    this.#connectedSince.set(peer, this.#context.tick);
  }

  disconnected(peer: NodeId): void {
    this.#connectedSince.delete(peer);
    const { hosted, timings, clock, reports } = this.#context;
    if (reports.healthOf(peer) !== "healthy") return;
    if (!hosted.some(({ summary }) => summary.leader === peer)) return;
    const probation = this.#crashed.get(peer) ?? new Probation(timings.steadyMs);
    probation.crashed(clock.monotonicMs());
    this.#crashed.set(peer, probation);
  }

  /**
   * True if `node` may have started less than one leader lease ago. Such a node makes no Paxos promises yet [P8], so a
   * transfer to it would leave the group without a leader until the next election timeout.
   */
  mayHaveJustStarted(node: NodeId, { summary }: HostedGroup): boolean {
    const since = this.#connectedSince.get(node);
    if (since === undefined) return false;
    // The node's waiting period starts with its first tick, which may come one tick after it has connected.
    return this.#msSince(since) < summary.leaseMs + 2 * this.#context.timings.tickMs;
  }

  /**
   * A replica that was just created from a snapshot also waits for one lease before it promises. Call this repeatedly
   * for a learner that has caught up. It returns true once that wait is certainly over, and then forgets the learner
   * unless the caller `asksAgain`.
   */
  hasOutwaitedLease(node: NodeId, { id, summary }: HostedGroup, asksAgain = false): boolean {
    const name = `${id} ${node}`;
    const since = this.#caughtUpSince.get(name) ?? this.#context.tick;
    const isOver = this.#msSince(since) >= summary.leaseMs;
    if (isOver && !asksAgain) this.#caughtUpSince.delete(name);
    else this.#caughtUpSince.set(name, since);
    return isOver;
  }

  /**
   * Transfers this node's groups to other nodes. Call this periodically while the disk is failing.
   *
   * A group is transferred only after the other nodes have committed an entry without this node. If a majority of
   * disks is full, no new leader could be elected, so the current leader stays and keeps serving reads.
   */
  giveUpForDisk(): void {
    this.#diskFailedTick ??= this.#context.tick;
    // All disks store the same entries, so they tend to fill up at almost the same time.
    if (this.#msSince(this.#diskFailedTick) < DISK_REPORT_WAIT_MS) return;
    for (const group of this.#context.hosted) {
      if (!group.isLeader || group.alone || group.summary.refusesWrites) continue;
      // Entries that were in flight when the disk failed may have filled the other disks as well. Only a later entry
      // proves that a majority can still write.
      const proof = this.#proofIndexes.get(group.id) ?? group.progress.nextIndex;
      this.#proofIndexes.set(group.id, proof);
      if (group.summary.chosenIndex < proof) group.openEntry();
      else this.giveUp(group);
    }
  }

  /** Starts transferring all groups. Returns true while this node still leads a group that has other members. */
  giveUpAll(): boolean {
    const led = this.#context.hosted.filter((group) => group.isLeader && !group.alone);
    for (const group of led) this.giveUp(group);
    return led.length > 0;
  }

  /** Transfers a group to the best successor. Does nothing if no node can take over now. */
  giveUp(group: HostedGroup): void {
    if (this.#successors(group).some((node) => group.handOver(node))) this.#context.wake(group.id);
  }

  /** Returns at most one group to its preferred leader. Call this only while the disk works. */
  run(): void {
    const { handbackIntervalMs } = this.#context.timings;
    this.#diskFailedTick = null;
    this.#proofIndexes.clear();
    this.#trackLeadership();
    if (this.#context.group(0).hosted?.agreement.isQuarantined === true) {
      this.giveUpAll();
      return;
    }
    if (this.#context.health.degradation !== null) {
      for (const group of this.#context.hosted)
        if (group.leads && this.#worksWithoutSelf(group)) this.#giveUpDegraded(group);
      return;
    }
    // After a short outage, a leader is often elected again.
    if (this.#context.health.repeatedOutages > 0) {
      const groups = this.#context.hosted.filter(
        (one) => one.leads && this.#hasStableMajority(one),
      );
      for (const group of groups) this.giveUp(group);
      if (groups.length > 0) return;
    }
    if (this.#msSince(this.#lastHandbackTick) < handbackIntervalMs) return;
    const spread = this.#spreadLeaders();
    for (const group of this.#context.hosted) {
      if (!group.leads || group.alone) continue;
      const targets = this.#handbackTargets(group, spread);
      if (targets.length === 0) this.manual.settle(group.id);
      if (this.manual.isKept(group)) continue;
      if (!targets.some((node) => this.#isHandbackDue(group, node) && group.handOver(node)))
        continue;
      this.#lastHandbackTick = this.#context.tick;
      this.#leaderSince.set(group.id, this.#context.tick);
      this.#context.wake(group.id);
      return;
    }
  }

  /** Lists the groups that this node keeps only because of PAXOS.HANDOVER. */
  handedOverGroups(): readonly GroupId[] {
    const kept = this.#context.hosted.filter((group) => this.manual.isKept(group));
    const spread = kept.length === 0 ? null : this.#spreadLeaders();
    return kept
      .filter((group) => this.#handbackTargets(group, spread).length > 0)
      .map(({ id }) => id);
  }

  /**
   * Behind a growing queue, a leader still hears its followers, but never finishes its pending proposals in the time
   * that a transfer may take. Their requests are about to time out anyway, so the transfer does not wait for them.
   */
  #giveUpDegraded(group: HostedGroup): void {
    const { self, timings } = this.#context;
    this.giveUp(group);
    const voters = votersOf(group);
    const prompt = voters.filter(
      (node) => node === self || group.progress.delayMsOf(node) <= timings.requestTimeoutMs / 2,
    );
    if (2 * prompt.length > voters.length) return;
    group.hurryHandover();
    this.#context.wake(group.id);
  }

  /**
   * Lists the nodes that should lead a group rather than this one, best first. The first choice depends only on
   * replicated state, and a named node yields to no other. Nodes with different links thus cannot pass a group in a circle.
   */
  #handbackTargets(
    group: HostedGroup,
    spread: ReadonlyMap<GroupId, NodeId> | null,
  ): readonly NodeId[] {
    const { self } = this.#context;
    const named = this.#namedVoters(group);
    const first = spread?.get(group.id) ?? named[0] ?? preferredLeader(group);
    if (first === self) return [];
    if (named.length === 0 || named.includes(self)) return [first];
    const working = named.filter((node) => this.#works(node, group));
    if (working.length > 0) return [first, ...working];
    return [preferredLeader(group)].filter((node) => node !== self);
  }

  /** Lists the voters that PAXOS.PREFER has named, best first. The groups of one node have different second choices. */
  #namedVoters(group: HostedGroup): readonly NodeId[] {
    const { map } = this.#context.routes;
    const named = votersOf(group).filter((node) => isPreferred(map, group.id, node));
    const [first, ...others] = rotated(named, group.id);
    return first === undefined
      ? []
      : [first, ...rotated(others, Math.floor(group.id / named.length))];
  }

  /**
   * Returns each busy group's preferred leader, or null if placement is off or this node leads no group. With
   * placement, rotating by group id would give some nodes several busy groups and others none.
   */
  #spreadLeaders(): ReadonlyMap<GroupId, NodeId> | null {
    const { routes, groups } = this.#context;
    if (routes.map.placement === undefined || this.#leaderSince.size === 0) return null;
    const busy = groups.filter(({ summary }) => summary.slots.size > 0);
    return spreadLeaders(
      routes.map,
      busy.map(({ id }) => id),
    );
  }

  #trackLeadership(): void {
    const { version } = preferenceOf(this.#context.routes.map);
    // A new preference ends every probation.
    if (version !== this.#preferenceVersion) this.#crashed.clear();
    this.#preferenceVersion = version;
    for (const { id, leads } of this.#context.hosted) {
      if (!leads) this.#leaderSince.delete(id);
      else if (!this.#leaderSince.has(id)) this.#leaderSince.set(id, this.#context.tick);
    }
  }

  #isHandbackDue(group: HostedGroup, preferred: NodeId): boolean {
    if (preferred === 0 || preferred === this.#context.self) return false;
    const { steadyMs } = this.#context.timings;
    const leaderSince = this.#leaderSince.get(group.id);
    if (leaderSince === undefined || this.#msSince(leaderSince) < steadyMs) return false;
    if (!this.#mayLead(preferred, group)) return false;
    if (this.#context.reports.healthOf(preferred) !== "healthy") return false;
    const since = this.#connectedSince.get(preferred);
    if (since === undefined || this.#msSince(since) < steadyMs) return false;
    if (this.#crashed.get(preferred)?.isOver(this.#context.clock.monotonicMs()) === false)
      return false;
    // Behind a long queue, the node's report is outdated, and the handover would arrive after an election timeout.
    if (group.progress.delayMsOf(preferred) > group.summary.leaseMs) return false;
    return isCaughtUp(group, preferred);
  }

  /** Lists the voters that could take over, by health, then by lag unless they are caught up, then by preference. */
  #successors(group: HostedGroup): readonly NodeId[] {
    const { self, reports } = this.#context;
    const rank = (node: NodeId): number => SUCCESSOR_RANKS[reports.healthOf(node)];
    const lag = (node: NodeId): number => (isCaughtUp(group, node) ? 0 : lagOf(group, node));
    return [...new Set([...this.#namedVoters(group), ...votersByPreference(group)])]
      .filter((node) => node !== self && this.#connectedSince.has(node))
      .filter((node) => !this.mayHaveJustStarted(node, group) && this.#mayLead(node, group))
      .sort((one, other) => rank(one) - rank(other) || lag(one) - lag(other));
  }

  /** If every commit needs this node anyway, another leader would be no faster, and its election would be slow. */
  #worksWithoutSelf(group: HostedGroup): boolean {
    const voters = votersOf(group);
    const { health, reports } = this.#context;
    if (health.degradation?.cause !== "link")
      return 2 * voters.filter((node) => this.#works(node, group)).length > voters.length;
    // This node's slow links also degrade its followers, which recover under another leader. If the load saturates the
    // links of any leader, the probations of the earlier leaders end the search.
    const working = voters.filter(
      (node) => this.#connectedSince.has(node) && this.#mayLead(node, group),
    );
    if (!working.some((node) => reports.healthOf(node) === "healthy")) return false;
    return 2 * working.length > voters.length;
  }

  #hasStableMajority(group: HostedGroup): boolean {
    const voters = votersOf(group);
    const stable = voters.filter(
      (node) => this.#works(node, group) && this.#context.reports.healthOf(node) === "healthy",
    );
    return 2 * stable.length > voters.length;
  }

  #works(peer: NodeId, group: HostedGroup): boolean {
    const isDegraded = this.#context.reports.healthOf(peer) === "degraded";
    return !isDegraded && this.#connectedSince.has(peer) && this.#mayLead(peer, group);
  }

  #mayLead(node: NodeId, { id }: HostedGroup): boolean {
    const { reports } = this.#context;
    if (reports.isQuarantined(node, 0) || reports.isQuarantined(node, id)) return false;
    return reports.diskFailureOf(node) === "";
  }

  #msSince(tick: number): number {
    return (this.#context.tick - tick) * this.#context.timings.tickMs;
  }
}
