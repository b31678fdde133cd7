/**
 * Each group has a preferred leader, so that leaders are spread evenly. A node that stops, or whose disk fails,
 * leads no group.
 *
 * A group goes back to its preferred node one at a time, and only when that node has been connected
 * and caught up for a while, and another node has led the group for as long: a node that has just handed it
 * over is about to stop, or its disk fails, or an operator wanted it so. Should the group come back soon,
 * the next try waits twice as long: a node that cannot keep a group must not make it change leaders for ever.
 */
import type { GroupId, Millis, NodeId, Slot } from "../base/ids.ts";
import type { NodeContext } from "../router/node-context.ts";
import type { GroupReplica } from "../replica/group-replica.ts";

/**
 * A node that lacks no more slots than this is caught up. A busy group decides hundreds between two
 * heartbeats, and only those tell how far a node has come.
 */
const CAUGHT_UP_SLOTS = 1_024;

const HANDBACK_WAIT_MS_MAX = 60_000;

/** How long a leader waits for the others to say that their disks fail as well. */
const DISKS_FAIL_APART_MS: Millis = 300;

interface Handback {
  readonly tick: number;
  readonly waitMs: number;
}

/** The voters of a group, its preferred leader first: they take turns from group to group. */
function votersInTurn(group: GroupReplica): readonly NodeId[] {
  const voters = group.members.filter(({ voter }) => voter).map(({ id }) => id);
  const first = group.id % Math.max(1, voters.length);
  return [...voters.slice(first), ...voters.slice(0, first)];
}

/** The node that should lead a group; 0 in a group without voters. */
export function preferredLeader(group: GroupReplica): NodeId {
  return votersInTurn(group)[0] ?? 0;
}

/** True when a node is caught up with a group that this one leads. */
export function lacksLittle({ paxos }: GroupReplica, node: NodeId): boolean {
  return paxos.chosenSlot - paxos.chosenAt(node) <= CAUGHT_UP_SLOTS;
}

export class LeadershipPolicy {
  readonly #context: NodeContext;
  /** Since when each peer has been connected, in ticks. */
  readonly #connectedSince = new Map<NodeId, number>();
  readonly #handbacks = new Map<GroupId, Handback>();
  /** Since when this node has led each group that it leads, in ticks, as far as the policy looked. */
  readonly #ledSince = new Map<GroupId, number>();
  #lastHandbackTick = 0;
  /** Since when the disk of this node fails, and by group the slot that others have to fill since then. */
  #sickSince: number | null = null;
  readonly #proofs = new Map<GroupId, Slot>();

  constructor(context: NodeContext) {
    this.#context = context;
  }

  connected(peer: NodeId): void {
    this.#connectedSince.set(peer, this.#context.tick);
  }

  disconnected(peer: NodeId): void {
    this.#connectedSince.delete(peer);
  }

  /**
   * True when a node may have started so lately that it would refuse a group: it promises nobody for a
   * lease [P8]. The group would be without a leader until the others lose patience.
   */
  mayHaveJustStarted(node: NodeId, { paxos }: GroupReplica): boolean {
    const since = this.#connectedSince.get(node);
    if (since === undefined) return false;
    // The lease begins with its first tick, which may be a tick behind its first link.
    return this.#msSince(since) < paxos.leaseMs + 2 * this.#context.timings.tickMs;
  }

  /**
   * Hands over what this node leads, since its disk is sick; to be called again while that is so. Others
   * first have to store an entry without this node: where no majority can, because all disks are full,
   * nobody else could be elected, and whoever has led goes on and answers reads.
   */
  giveUpForDisk(): void {
    this.#sickSince ??= this.#context.tick;
    // Disks that are filled by the same entries fail within moments of one another.
    if (this.#msSince(this.#sickSince) < DISKS_FAIL_APART_MS) return;
    for (const group of this.#context.groups) {
      if (!group.isLeader || group.alone || group.diskRefusal !== null) continue;
      // Entries that were open as the disk failed may have taken the last room of the other disks, too: only
      // one that is chosen after them shows that a majority can still store.
      const proof = this.#proofs.get(group.id) ?? group.paxos.nextSlot;
      this.#proofs.set(group.id, proof);
      if (group.paxos.chosenSlot < proof) group.openEntry();
      else this.giveUp(group);
    }
  }

  /** Hands over whatever it can; true, and to be called again, while it leads a group that another node could lead. */
  giveUpAll(): boolean {
    const led = this.#context.groups.filter((group) => group.isLeader && !group.alone);
    for (const group of led) this.giveUp(group);
    return led.length > 0;
  }

  /** Hands a group over to the node that fits best, if any can take it now. */
  giveUp(group: GroupReplica): void {
    if (this.#successors(group).some((node) => group.handOver(node))) this.#context.wake(group.id);
  }

  /** Gives one group back to its preferred node, if its time has come. Only while the disk works. */
  giveBack(): void {
    const { handbackIntervalMs } = this.#context.timings;
    this.#sickSince = null;
    this.#proofs.clear();
    this.#noteLed();
    if (this.#msSince(this.#lastHandbackTick) < handbackIntervalMs) return;
    for (const group of this.#context.groups) {
      if (!group.leads || group.alone || !this.#mayGiveBack(group)) continue;
      if (!group.handOver(preferredLeader(group))) continue;
      this.#noteHandback(group.id);
      this.#context.wake(group.id);
      return;
    }
  }

  #noteLed(): void {
    for (const { id, leads } of this.#context.groups) {
      if (!leads) this.#ledSince.delete(id);
      else if (!this.#ledSince.has(id)) this.#ledSince.set(id, this.#context.tick);
    }
  }

  #mayGiveBack(group: GroupReplica): boolean {
    const preferred = preferredLeader(group);
    if (preferred === 0 || preferred === this.#context.self) return false;
    const { steadyMs } = this.#context.timings;
    const ledSince = this.#ledSince.get(group.id);
    if (ledSince === undefined || this.#msSince(ledSince) < steadyMs) return false;
    if (this.#context.reports.diskFailureOf(preferred) !== "") return false;
    const since = this.#connectedSince.get(preferred);
    if (since === undefined || this.#msSince(since) < steadyMs) return false;
    const last = this.#handbacks.get(group.id);
    if (last !== undefined && this.#msSince(last.tick) < last.waitMs) return false;
    return lacksLittle(group, preferred);
  }

  #noteHandback(group: GroupId): void {
    const { tick, timings } = this.#context;
    const last = this.#handbacks.get(group);
    const isSoon = last !== undefined && this.#msSince(last.tick) < HANDBACK_WAIT_MS_MAX;
    const waitMs = isSoon ? Math.min(last.waitMs * 2, HANDBACK_WAIT_MS_MAX) : timings.steadyMs;
    this.#handbacks.set(group, { tick, waitMs });
    this.#lastHandbackTick = tick;
  }

  /** Voters that could take a group over: those that lack little first, and taking turns by group. */
  #successors(group: GroupReplica): readonly NodeId[] {
    const { self, reports } = this.#context;
    const { paxos } = group;
    const lag = (node: NodeId): number =>
      lacksLittle(group, node) ? 0 : paxos.chosenSlot - paxos.chosenAt(node);
    return votersInTurn(group)
      .filter((node) => node !== self && this.#connectedSince.has(node))
      .filter((node) => !this.mayHaveJustStarted(node, group) && reports.diskFailureOf(node) === "")
      .sort((one, other) => lag(one) - lag(other));
  }

  #msSince(tick: number): number {
    return (this.#context.tick - tick) * this.#context.timings.tickMs;
  }
}
