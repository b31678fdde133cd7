/**
 * Deletes and creates this node's replicas when placement moves a group to other nodes.
 *
 *     hosted ── removal committed ─▶ dropping ── mark durable ─▶ absent ── snapshot that lists this node ─▶ hosted
 *
 * [G1] A node deletes a replica only after its removal is committed. It durably keeps a mark with the replica's promise
 * and last log index, and never bootstraps that group again.
 *
 * [G2] A node that joins a group starts from a snapshot that lists it as a member and includes the log index of its
 * mark. Until then it has no acceptor, so it answers no prepare or accept.
 *
 * Safety depends only on the mark. To the other nodes, an absent replica is an acceptor that is down. It returns with
 * its promise [P13], and with a snapshot that covers every log index at which it had voted. That is the state that
 * installing the snapshot would have produced [P12], so it sends a stale candidate to fetch a snapshot instead of
 * reporting "nothing accepted" [P7]. Like any restarted acceptor, it waits for one lease before it votes [P8].
 * Waiting for the committed removal protects availability: a voter is removed only after a majority of the other
 * voters has checkpointed its demotion, so the group no longer counts on the replica, even after a restart.
 */
import type { GroupId, NodeId } from "../base/ids.ts";
import type { DropMark } from "../base/ports.ts";
import { hostsOf } from "../machine/cluster/placement.ts";
import type { Member } from "../paxos/members.ts";
import type { PaxosMessage } from "../paxos/messages.ts";
import type { GroupReplica } from "../replica/group-replica.ts";
import type { GroupSeed } from "../replica/options.ts";
import type { Replica } from "../replica/replica.ts";
import type { SnapshotTarget } from "../replica/snapshot-receiver.ts";
import type { NodeContext } from "../router/node-context.ts";

export interface HostingHooks {
  /** Creates a replica, starts it and sends the group's requests through it. */
  attach(seed: GroupSeed): void;
  /** Sends the group's requests to other nodes from now on. */
  detach(group: GroupId): void;
  /** Returns the members that the group's leader last announced, as of a committed log index. */
  announced(group: GroupId): { readonly members: readonly Member[]; readonly appliedIndex: number };
}

export class Hosting {
  readonly #context: NodeContext;
  readonly #replica: Replica;
  readonly #hooks: HostingHooks;
  /** The groups that this node may join. A group is not listed until the deletion of its earlier replica is durable. */
  readonly #absent = new Map<GroupId, DropMark>();

  constructor(context: NodeContext, replica: Replica, hooks: HostingHooks) {
    this.#context = context;
    this.#replica = replica;
    this.#hooks = hooks;
  }

  /** Registers a group that has no replica on this node. The mark is all zeros if it never had one. */
  addAbsent(mark: DropMark): void {
    this.#absent.set(mark.group, mark);
  }

  /** Deletes the replicas that are no longer needed. Group 0 stays on every node. */
  tick(): void {
    if (this.#context.routes.map.placement === undefined) return;
    for (const group of this.#replica.groups.slice(1)) {
      // `AbandonedReplicas` keeps such a replica until its slots have been restored.
      if (this.#context.routes.abandoned.includes(group.id)) continue;
      // A quarantined replica is evidence [Q3].
      if (group.agreement.isQuarantined) continue;
      const isOurs = this.#context.routes.knows(group.id);
      const isNeeded = isOurs && !this.#isRemoved(group) && !this.#isUnused(group);
      if (!isNeeded && this.#replica.mayRemove(group)) this.#drop(group);
    }
  }

  /**
   * Handles a Paxos message for a group without a local replica, and never replies to it. A heartbeat shows that this
   * node has been added, because leaders contact only members. A probe shows that a group without a leader counts on
   * this node's vote, unless it comes from a replica that has missed its own removal.
   */
  received(from: NodeId, group: GroupId, message: PaxosMessage): void {
    const { self, routes, catalog } = this.#context;
    const mark = this.#absent.get(group);
    if (mark === undefined || !routes.knows(group)) return;
    const isCalled =
      message.kind === "heartbeat" ||
      (message.kind === "probe" && hostsOf(routes.map, group).includes(self));
    if (!isCalled) return;
    const oldest = Math.max(1, mark.through);
    const index = Math.max(oldest, message.kind === "heartbeat" ? message.chosen : 0);
    const target: SnapshotTarget = {
      id: group,
      appliedIndex: oldest - 1,
      machine: { featureLevel: catalog.releaseLevel },
      requiredMember: self,
      pauseApplying: () => undefined,
      resumeApplying: () => undefined,
      install: (machine, members) => {
        this.#absent.delete(group);
        // A stopping node finds the snapshot on its disk at the next start.
        if (this.#context.isStopping || !routes.knows(group)) return;
        this.#hooks.attach({ id: group, members, snapshot: { machine, promised: mark.promised } });
      },
    };
    this.#replica.fetchSnapshot(from, index, target, this.#hooks.announced(group).members);
  }

  /**
   * True if the leader has announced a committed membership without this node, and the local log has no later one.
   * The announcement also reaches a node that was down while it was replaced, and whose log still lists it.
   */
  #isRemoved({ id, machine, paxos }: GroupReplica): boolean {
    const { members, appliedIndex } = this.#hooks.announced(id);
    if (members.length === 0 || this.#isAmong(members)) return false;
    return appliedIndex >= machine.appliedIndex && !paxos.changesMembersAfter(appliedIndex);
  }

  /** True for the empty replicas that a new node creates before it learns that the cluster uses placement. */
  #isUnused({ paxos }: GroupReplica): boolean {
    return paxos.nextIndex === 1 && !this.#isAmong(paxos.members);
  }

  #isAmong(members: readonly Member[]): boolean {
    return members.some(({ id }) => id === this.#context.self);
  }

  /**
   * Deletes a replica. A crash before the deletion is durable restores the whole replica, which is then deleted again.
   */
  #drop(group: GroupReplica): void {
    const { id, paxos } = group;
    const mark = { group: id, promised: paxos.promised, through: paxos.nextIndex - 1 };
    group.close();
    this.#hooks.detach(id);
    this.#replica.removeGroup(mark, () => {
      this.addAbsent(mark);
      this.#context.onEvent({ kind: "dropped", group: id });
    });
  }
}
