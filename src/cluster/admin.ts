/**
 * PAXOS.STATUS, PAXOS.HANDOVER, PAXOS.ADDNODE, PAXOS.REMOVENODE: carried out by the node that can,
 * whichever was asked, and answered when what was asked for is so.
 *
 * A command that changes something goes to the leader of the group it concerns and waits there until
 * the change is in force. The node that was asked passes on the answer. Should that leader die before it
 * answers, the next one is asked, which may find that the change was made already.
 */
import { errorReply, isError, OK } from "../base/reply.ts";
import type { Reply } from "../base/reply.ts";
import type { NodeId } from "../base/ids.ts";
import { ADMIN_REQUESTS_MAX } from "../base/limits.ts";
import { statusReply } from "../commands/paxos-status.ts";
import type { AdminMessage, AdminReplyMessage } from "../wire/peer-messages.ts";
import type { ReplySink } from "../group/request.ts";
import type { NodeContext } from "../router/node-context.ts";
import * as errors from "../group/error-replies.ts";
import type { GroupReplica } from "../replica/group-replica.ts";
import type { LeadershipPolicy } from "./leadership-policy.ts";

const WAIT = Symbol("wait");

/** A step of a command gives its answer, or has to wait. */
type Step = Reply | typeof WAIT;

interface Task {
  readonly id: number;
  /** In lower case. */
  readonly name: string;
  readonly args: readonly string[];
  readonly sink: ReplySink;
  readonly sinceTick: number;
  /** True when this node has begun to carry it out. */
  begun: boolean;
  /** The node that was asked, or 0. */
  asked: NodeId;
  /** True when a node was asked that went away before it answered: the change may be on its way. */
  doubtful: boolean;
  /** True when another node may ask this one only for what it can do itself. */
  readonly local: boolean;
}

function refuse(text: string): Step {
  return errorReply(`ERR ${text}`);
}

function noMember(node: NodeId): string {
  return `node ${node} is no member; PAXOS.STATUS names them`;
}

export class Admin {
  readonly #context: NodeContext;
  readonly #leadership: LeadershipPolicy;
  readonly #tasks = new Map<number, Task>();
  #nextId = 1;

  constructor(context: NodeContext, leadership: LeadershipPolicy) {
    this.#context = context;
    this.#leadership = leadership;
  }

  /** Carries out a command; `args[0]` is its name. It is `local` when it comes from another node. */
  request(args: readonly string[], sink: ReplySink, local = false): void {
    if (this.#tasks.size >= ADMIN_REQUESTS_MAX) {
      sink.resolve(errors.TOO_MANY_ADMIN_REQUESTS);
      return;
    }
    const task: Task = {
      id: this.#nextId,
      name: (args[0] ?? "").toLowerCase(),
      args,
      sink,
      sinceTick: this.#context.tick,
      begun: false,
      asked: 0,
      doubtful: false,
      local,
    };
    this.#nextId += 1;
    this.#tasks.set(task.id, task);
    this.#step(task);
    this.#context.wake();
  }

  /** Another node asks for what this one can do. */
  received(from: NodeId, { id, args }: AdminMessage): void {
    const sink: ReplySink = {
      resolve: (reply) => {
        this.#context.outbound.add(from, { kind: "admin-reply", id, reply });
      },
    };
    this.request(args, sink, true);
  }

  replied(from: NodeId, { id, reply }: AdminReplyMessage): void {
    const task = this.#tasks.get(id);
    if (task?.asked !== from) return;
    // Asked again at the next tick, by when this node may have heard who leads.
    if (isError(reply) && reply.text === errors.ASK_ANOTHER.text) task.asked = 0;
    else this.#end(task, wasDone(task, reply) ? OK : reply);
  }

  /** A change that `peer` has not answered is sent to the next leader at the next tick; a status request fails. */
  disconnected(peer: NodeId): void {
    for (const task of [...this.#tasks.values()].filter(({ asked }) => asked === peer)) {
      if (task.name === "paxos.status") {
        this.#end(task, errors.linkBroke(peer));
      } else {
        task.asked = 0;
        task.doubtful = true;
      }
    }
  }

  /** Goes on with what waits; called once a tick. */
  tick(): void {
    const { tick, timings } = this.#context;
    for (const task of [...this.#tasks.values()]) {
      if (task.asked === 0) this.#step(task);
      if ((tick - task.sinceTick) * timings.tickMs < timings.adminTimeoutMs) continue;
      if (this.#tasks.has(task.id)) this.#end(task, lateReply(task));
    }
  }

  #end(task: Task, reply: Reply): void {
    this.#tasks.delete(task.id);
    task.sink.resolve(reply);
    this.#context.wake();
  }

  #step(task: Task): void {
    const step = this.#attempt(task);
    if (step !== WAIT) this.#end(task, step);
  }

  #attempt(task: Task): Step {
    const [name = "", first = "", second = ""] = task.args;
    switch (task.name) {
      case "paxos.status":
        return this.#statusOf(first === "" ? this.#context.self : Number(first), task);
      case "paxos.handover":
        return this.#handOver(task, Number(first), Number(second));
      case "paxos.addnode":
        return this.#addNode(task, Number(first), second);
      case "paxos.removenode":
        return this.#removeNode(task, Number(first));
      default:
        return refuse(`this version knows no command '${name}'`);
    }
  }

  #statusOf(node: NodeId, task: Task): Step {
    if (node === this.#context.self || task.local) return statusReply(this.#context.status());
    if (!this.#isMember(node)) return refuse(noMember(node));
    if (this.#context.outbound.isConnected(node)) return this.#ask(task, node);
    return refuse(`node ${node} cannot be reached from node ${this.#context.self}`);
  }

  #handOver(task: Task, groupId: number, node: NodeId): Step {
    const group = this.#context.groups[groupId];
    if (group === undefined) return refuse(`there is no group ${groupId}`);
    const member = group.members.find(({ id }) => id === node);
    if (member === undefined) return refuse(`node ${node} is not a member of group ${groupId}`);
    if (!member.voter) {
      return refuse(
        `node ${node} is still catching up in group ${groupId}; it can lead once it is a voter`,
      );
    }
    if (group.leader === node) return OK;
    if (task.begun) return WAIT;
    if (!group.isLeader) return this.#askLeader(task, group);
    if (this.#leadership.mayHaveJustStarted(node, group)) return WAIT;
    if (!group.handOver(node)) {
      return refuse(
        `node ${node} cannot take over group ${groupId} now: it does not reply, is too far ` +
          "behind, or a leadership transfer is in progress; PAXOS.STATUS shows its lag",
      );
    }
    return this.#begun(task, group);
  }

  #addNode(task: Task, node: NodeId, address: string): Step {
    const group = this.#context.group(0);
    if (!this.#isMember(this.#context.self)) return errors.NO_MEMBER;
    if (task.begun) return this.#isMember(node) ? inForce([group]) : WAIT;
    if (!group.isLeader) return this.#askLeader(task, group);
    if (!group.leads) return WAIT;
    // A repeated request succeeds: its client may not know that the node was added.
    const known = group.members.find(({ id }) => id === node);
    if (known !== undefined && known.address === address) return this.#begun(task, group);
    const refusal = group.changeMembers({ kind: "add", id: node, address });
    return refusal === null ? this.#begun(task, group) : refuse(refusal);
  }

  #removeNode(task: Task, node: NodeId): Step {
    const { groups } = this.#context;
    const group = this.#context.group(0);
    const isInGroups = groups.some(({ members }) => members.some(({ id }) => id === node));
    // Before every group has let go of it, its disk may still be needed for a majority.
    if (task.begun) return isInGroups ? WAIT : inForce(groups);
    if (!this.#isMember(this.#context.self)) return errors.NO_MEMBER;
    if (!group.isLeader) return this.#askLeader(task, group);
    if (!group.leads) return WAIT;
    if (!this.#isMember(node)) {
      return isInGroups || task.doubtful ? this.#begun(task, group) : refuse(noMember(node));
    }
    const refusal = this.#unfinished(group, node) ?? this.#losesMajority(node);
    if (refusal !== null) return refuse(refusal);
    if (node === this.#context.self) {
      // A leader does not remove itself: the next one is asked.
      this.#leadership.giveUp(group);
      return WAIT;
    }
    const reason = group.changeMembers({ kind: "remove", id: node });
    return reason === null ? this.#begun(task, group) : refuse(reason);
  }

  /**
   * Why a node may not be removed yet, or null. A group in which the node that takes another's place
   * has no vote yet may need the other for its majority.
   */
  #unfinished(authority: GroupReplica, node: NodeId): string | null {
    const rest = (group: GroupReplica) =>
      group.members
        .filter(({ id }) => id !== node)
        .map(({ id, voter }) => (voter ? `${id}` : `${id}?`))
        .join(" ");
    const behind = this.#context.groups.filter((group) => rest(group) !== rest(authority));
    const learns = authority.members.find(({ id, voter }) => !voter && id !== node);
    if (behind.length === 0 && learns === undefined) return null;
    const groups = behind.length === 0 ? "0" : behind.map(({ id }) => id).join(", ");
    return (
      `an earlier membership change is still in progress in group ${groups}; wait until ` +
      "PAXOS.STATUS shows the same voters in every group, then retry"
    );
  }

  /** Why a group could not go on without a node, or null. */
  #losesMajority(node: NodeId): string | null {
    const { self, outbound } = this.#context;
    for (const group of this.#context.groups) {
      if (!group.members.some(({ id, voter }) => id === node && voter)) continue;
      const voters = group.members.filter(({ id, voter }) => voter && id !== node);
      if (voters.length === 0) return `node ${node} is the last voter; add another node first`;
      const live = voters.filter(({ id }) => id === self || outbound.isConnected(id));
      if (live.length > voters.length / 2) continue;
      return (
        `without node ${node} only ${live.length} of ${voters.length} voters can be reached, ` +
        "which is not a majority; start the other nodes or add a node first"
      );
    }
    return null;
  }

  #begun(task: Task, group: GroupReplica): Step {
    task.begun = true;
    this.#context.wake(group.id);
    return WAIT;
  }

  #askLeader(task: Task, { leader }: GroupReplica): Step {
    return leader === 0 || leader === this.#context.self ? WAIT : this.#ask(task, leader);
  }

  #ask(task: Task, node: NodeId): Step {
    const { outbound } = this.#context;
    if (task.local) return errors.ASK_ANOTHER;
    if (outbound.isConnected(node)) {
      task.asked = node;
      outbound.add(node, { kind: "admin", id: task.id, args: task.args });
    }
    return WAIT;
  }

  #isMember(node: NodeId): boolean {
    return this.#context.members.some(({ id }) => id === node);
  }
}

/** A change is reported once a restart finds it: this node may be the only one left that knows it. */
function inForce(groups: readonly GroupReplica[]): Step {
  return groups.every((group) => group.membersAreDurable) ? OK : WAIT;
}

/** True when a removal that was asked for twice was carried out the first time. */
function wasDone({ name, args, doubtful }: Task, reply: Reply): boolean {
  if (!doubtful || name !== "paxos.removenode") return false;
  return isError(reply) && reply.text === `ERR ${noMember(Number(args[1] ?? ""))}`;
}

function lateReply({ name, begun, asked, doubtful }: Task): Reply {
  if (!begun && asked === 0 && !doubtful) return errors.NO_LEADER_FOR_CHANGE;
  return name === "paxos.status" ? errors.noAnswerInTime(asked) : errors.CHANGE_UNFINISHED;
}
