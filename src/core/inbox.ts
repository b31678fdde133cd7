/** Messages of other nodes come several to a body; each goes to the part of the replica that it is for. */
import { unreachable } from "../base/assert.ts";
import type { NodeId } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import type { PaxosMessage } from "../paxos/messages.ts";
import { decodePeerBody } from "../wire/peer-codec.ts";
import type { ForwardMessage, PeerMessage, WaitAnswerMessage } from "../wire/peer-messages.ts";
import type { Admin } from "../cluster/admin.ts";
import type { Broadcast } from "../router/broadcast.ts";
import type { ReplicaContext } from "../group/context.ts";
import type { DiskQueue } from "../replica/disk-queue.ts";
import * as errors from "../group/error-replies.ts";
import { isTakenBack } from "../router/forwarding.ts";
import type { GroupReplica } from "../replica/group-replica.ts";
import type { SnapshotReceiver } from "../replica/snapshot-receiver.ts";
import type { SnapshotSender } from "../replica/snapshot-sender.ts";
import type { SubscriptionQueries } from "../router/subscription-queries.ts";

/** The parts that messages are for. */
export interface InboxParts {
  readonly groups: readonly GroupReplica[];
  readonly disk: DiskQueue;
  readonly sender: SnapshotSender;
  readonly receiver: SnapshotReceiver;
  readonly admin: Admin;
  readonly broadcast: Broadcast;
  readonly subscriptions: SubscriptionQueries;
  readonly isStopping: () => boolean;
  /** Called before anything that another node says of a group is taken in. */
  readonly onHeard: (from: NodeId) => void;
  /** Called when a leader has told what a wait of a client of this node has come to. */
  readonly onWaitAnswer: (from: NodeId, message: WaitAnswerMessage) => void;
  /** Called when another node has said something of itself. */
  readonly onReport: () => void;
}

export class Inbox {
  readonly #context: ReplicaContext;
  readonly #parts: InboxParts;

  constructor(context: ReplicaContext, parts: InboxParts) {
    this.#context = context;
    this.#parts = parts;
  }

  /** A body of another node has come; nothing in it is trusted but who sent it. */
  received(from: NodeId, body: Uint8Array): void {
    const messages = decodePeerBody(body);
    if (typeof messages === "string") {
      this.#context.onEvent({ kind: "bad-body", from, reason: messages });
      return;
    }
    // A node's report on itself, as it comes with a new link, does not tell how old its news of groups is.
    if (messages.some(({ kind }) => kind !== "admin")) this.#parts.onHeard(from);
    for (const message of messages) this.#take(from, message);
    this.#context.wake();
  }

  #take(from: NodeId, message: PeerMessage): void {
    const { sender, receiver, admin, broadcast, subscriptions, isStopping } = this.#parts;
    switch (message.kind) {
      case "paxos":
      case "forward":
      case "forwarded":
      case "snapshot-request":
        this.#takeForGroup(from, message);
        return;
      case "wait-answer":
        if (message.group < this.#parts.groups.length) this.#parts.onWaitAnswer(from, message);
        return;
      case "snapshot-chunk":
        receiver.received(from, message);
        return;
      case "snapshot-ack":
        sender.acknowledged(from, message);
        return;
      case "admin":
        if (this.#context.reports.received(from, message, this.#context.clock.monotonicMs()))
          this.#parts.onReport();
        else if (!isStopping()) admin.received(from, message);
        return;
      case "admin-reply":
        admin.replied(from, message);
        return;
      case "publish":
      case "shard-publish":
      case "tenant-publish":
        broadcast.received(message);
        return;
      case "subscriptions":
        subscriptions.asked(from, message);
        return;
      case "subscriptions-reply":
        subscriptions.answered(from, message);
        return;
      default:
        unreachable(message);
    }
  }

  #takeForGroup(
    from: NodeId,
    message: Extract<
      PeerMessage,
      { readonly kind: "paxos" | "forward" | "forwarded" | "snapshot-request" }
    >,
  ): void {
    const { groups, sender, isStopping } = this.#parts;
    const group = groups[message.group];
    // It was founded a moment ago; what was said of it is said again.
    if (group === undefined) return;
    switch (message.kind) {
      case "paxos":
        this.#step(group, from, message.message);
        break;
      case "forward":
        this.#serve(group, from, message);
        break;
      case "forwarded":
        group.forwards.answered(from, message);
        break;
      case "snapshot-request":
        if (!isStopping()) sender.requested(from, message);
        break;
      default:
        unreachable(message);
    }
    this.#context.wake(group.id);
  }

  #step(group: GroupReplica, from: NodeId, message: PaxosMessage): void {
    if (needsDisk(message) && this.#parts.disk.isBlocked(group)) return;
    // A stopping node has handed the group over: leading it again, it would leave it without a leader soon.
    if (message.kind === "handover" && this.#parts.isStopping()) return;
    // The clock is read after the message has arrived [P8].
    group.paxos.step(from, message, this.#context.clock.monotonicMs());
  }

  /** An operation that another node sends because it takes this one for the leader. */
  #serve(group: GroupReplica, from: NodeId, message: ForwardMessage): void {
    const { boot, sequence, attempt, floor, operation, read } = message;
    const refusal = this.#refusal(group, read);
    if (refusal !== null) {
      const { reply, leader } = refusal;
      const answer = {
        group: group.id,
        boot,
        sequence,
        attempt,
        outcome: "refused",
        reply,
        leader,
      } as const;
      this.#context.outbound.add(from, { kind: "forwarded", ...answer });
      return;
    }
    const served = group.serving.begin(from, message);
    const origin = { node: from, boot, sequence, floor };
    if (served === null) {
      if (isTakenBack(operation)) group.takeBack(operation, origin);
      return;
    }
    if (!read) group.writeForwarded(operation, served, origin);
    else if (group.serving.hasWritesOf(from)) group.submitReadBehindWrites(operation, served);
    else group.submitRead(operation, served);
  }

  #refusal(group: GroupReplica, read: boolean): { reply: Reply; leader: NodeId } | null {
    const { self, load } = this.#context;
    if (!group.isLeader) return { reply: errors.NOT_LEADING, leader: group.leader };
    const { diskRefusal } = group;
    if (diskRefusal !== null && !this.#parts.isStopping()) {
      return read ? null : { reply: diskRefusal, leader: self };
    }
    // Somebody else is about to lead.
    if (this.#parts.isStopping() || this.#parts.disk.sick)
      return { reply: errors.NOT_LEADING, leader: 0 };
    return load.full ? { reply: errors.TOO_MANY_IN_FLIGHT, leader: self } : null;
  }
}

/** True when taking in a message makes records that must become durable. */
function needsDisk(message: PaxosMessage): boolean {
  switch (message.kind) {
    case "accept":
    case "prepare":
    case "learned":
    case "handover":
      return true;
    case "probe":
    case "probe-ack":
    case "promise":
    case "accepted":
    case "heartbeat":
    case "heartbeat-ack":
    case "nack":
    case "learn":
      return false;
    default:
      return unreachable(message);
  }
}
