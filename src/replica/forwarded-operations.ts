/**
 * The leader's side of forwarding: runs the operations that other nodes send to one group.
 *
 * An operation is identified by its origin node and sequence number. A duplicate of an operation in progress is
 * dropped, so the original keeps its position. A duplicate of a finished write gets the reply that the state machine
 * has stored for it.
 */
import { present } from "../base/assert.ts";
import type { ClientIdentity } from "../base/identity/client-identity.ts";
import type { CommandName } from "../base/identity/command-name.ts";
import type { GroupId, NodeId } from "../base/ids.ts";
import {
  BYTES_IN_FLIGHT_MAX,
  FORWARDED_OPERATIONS_MAX,
  PEER_REPLY_BYTES_MAX,
} from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import { SequenceMap } from "../base/collections/sequence-map.ts";
import type { PeerContext } from "../group/context.ts";
import * as errors from "../group/error-replies.ts";
import { isNoOp, NO_OP } from "../group/no-op.ts";
import type { ReplyAddress } from "../group/outbound.ts";
import type { OriginSink, RequestContext } from "../group/request.ts";
import type { Operation } from "../machine/operation.ts";
import { sizeOf } from "../machine/operations/table.ts";
import { replyBytes } from "../resp/reply-size.ts";
import type { ForwardedMessage, ForwardMessage } from "../wire/peer-messages.ts";
import type { ForwardFilter } from "./forward-filter.ts";
import type { GroupState } from "./group-state.ts";
import type { LeaderReads } from "./leader-reads.ts";
import type { Proposals } from "./proposals.ts";
import type { CycleBudgets } from "./cycle-budgets.ts";

type Outcome = ForwardedMessage["outcome"];

/** Smaller replies cannot fill a link's queue, because a node forwards a limited number of requests. */
const LARGE_REPLY_BYTES = 1024;

/**
 * Operations up to this size may use the limit on writes in progress twice. Their origin cannot see that the leader is
 * full, and a renewal or release must not fail because of other clients' large values.
 */
const SMALL_OPERATION_BYTES = BYTES_IN_FLIGHT_MAX / FORWARDED_OPERATIONS_MAX;

/** The operations in progress that one node has sent since its last start. */
interface Origin {
  readonly boot: number;
  readonly running: SequenceMap<ForwardedSink>;
  /** The number of writes in `running`. */
  writes: number;
  /** The sequence number of the latest read that had to join a batch. Later reads must not overtake it. */
  loggedRead: number;
  /** The highest sequence number of a write that has started. */
  latestWrite: number;
}

/** Sends the reply to one operation back to its origin. */
class ForwardedSink implements OriginSink, RequestContext, ReplyAddress {
  readonly origin: NodeId;
  readonly group: GroupId;
  readonly boot: number;
  readonly sequence: number;
  readonly attempt: number;
  readonly read: boolean;
  readonly client: ClientIdentity;
  readonly name: CommandName | null;
  readonly #owner: ForwardedOperations;

  constructor(
    owner: ForwardedOperations,
    origin: NodeId,
    message: ForwardMessage,
    position: number,
  ) {
    const { read, client, name } = present(message.requests[position], "within bounds");
    this.#owner = owner;
    this.origin = origin;
    this.group = message.group;
    this.boot = message.boot;
    this.sequence = message.sequence + position;
    this.attempt = message.attempt;
    this.read = read;
    this.client = client;
    this.name = name;
  }

  get context(): RequestContext {
    return this;
  }

  resolve(reply: Reply): void {
    this.#owner.finish(this, "reply", reply);
  }

  refused(reason: Reply): void {
    this.#owner.finish(this, "refused", reason);
  }

  forgotten(): void {
    this.#owner.forget(this);
  }
}

interface Parts {
  readonly proposals: Proposals;
  readonly reads: LeaderReads;
  readonly admission: ForwardFilter;
  readonly budgets: CycleBudgets;
}

export class ForwardedOperations {
  readonly #group: GroupState;
  readonly #context: PeerContext;
  readonly #proposals: Proposals;
  readonly #reads: LeaderReads;
  readonly #admission: ForwardFilter;
  readonly #budgets: CycleBudgets;
  readonly #origins = new Map<NodeId, Origin>();

  constructor(
    group: GroupState,
    context: PeerContext,
    { proposals, reads, admission, budgets }: Parts,
  ) {
    this.#budgets = budgets;
    this.#admission = admission;
    this.#group = group;
    this.#context = context;
    this.#proposals = proposals;
    this.#reads = reads;
  }

  /** Handles the requests of a message like separate messages that arrive in this order. */
  received(from: NodeId, message: ForwardMessage, isDiskUnhealthy: boolean): void {
    const { requests, floor } = message;
    // If the first request is not admitted, no later one may overtake it.
    const isAdmitted = this.#group.isLeader && this.#admission.admits(from, message);
    for (let position = 0; position < requests.length; position += 1) {
      const { operation } = present(requests[position], "within bounds");
      const sink = new ForwardedSink(this, from, message, position);
      const rejection = this.#rejection(operation, sink.read, isAdmitted, isDiskUnhealthy);
      if (rejection === null) this.#start(withoutLateLoss(operation, from), sink, floor);
      else this.#reply(sink, "refused", rejection.reply, rejection.leader);
    }
  }

  #start(operation: Operation, sink: ForwardedSink, floor: number): void {
    const { origin: node, boot, sequence } = sink;
    let origin = this.#origins.get(node);
    if (origin === undefined || origin.boot < boot) {
      origin = { boot, running: new SequenceMap(), writes: 0, loggedRead: 0, latestWrite: 0 };
      this.#origins.set(node, origin);
    }
    const name = { node, boot, sequence, floor };
    if (origin.boot > boot || origin.running.has(sequence)) {
      // The origin cancels a write by resending its sequence number with a no-op.
      if (isNoOp(operation)) this.#proposals.cancel(name);
      return;
    }
    // The network has reordered the messages. The origin checks a resent read against its connection's later writes.
    if (sink.read && sink.attempt === 1 && sequence < origin.latestWrite)
      return this.#reply(sink, "refused", errors.NOT_LEADING, 0);
    origin.running.add(sequence, sink);
    if (!sink.read) {
      origin.writes += 1;
      origin.latestWrite = Math.max(origin.latestWrite, sequence);
      this.#context.load.add(1, this.#proposals.building().addForwarded(operation, sink, name));
      return;
    }
    const isBehind = origin.writes > 0 || origin.running.has(origin.loggedRead);
    const isLogged = isBehind
      ? this.#reads.readBehindWrites(operation, sink)
      : this.#reads.read(operation, sink);
    if (isLogged) origin.loggedRead = sequence;
  }

  /** Sends the reply, unless the origin has restarted in the meantime. */
  finish(sink: ForwardedSink, outcome: Outcome, reply: Reply): void {
    if (this.forget(sink)) this.#reply(sink, outcome, reply, this.#group.leader);
  }

  #reply(sink: ForwardedSink, outcome: Outcome, whole: Reply, leader: NodeId): void {
    const bytes = replyBytes(whole, PEER_REPLY_BYTES_MAX);
    const reply = bytes > PEER_REPLY_BYTES_MAX ? errors.REPLY_TOO_LONG : whole;
    if (bytes > LARGE_REPLY_BYTES) this.#budgets.sentLargeReply(sink.origin);
    this.#context.outbound.reply(sink, { outcome, leader, reply, bytes });
  }

  /** Stops tracking the operation. Returns false if it was no longer tracked. */
  forget(sink: ForwardedSink): boolean {
    const origin = this.#origins.get(sink.origin);
    if (origin?.running.get(sink.sequence) !== sink) return false;
    origin.running.delete(sink.sequence);
    if (!sink.read) origin.writes -= 1;
    return true;
  }

  /** Returns null if the operation is accepted. If `leader` is this node, the origin gives the error to its client. */
  #rejection(
    operation: Operation,
    read: boolean,
    isAdmitted: boolean,
    isDiskUnhealthy: boolean,
  ): { reply: Reply; leader: NodeId } | null {
    const { self, load, isStopping } = this.#context;
    const { isLeader, leader, diskRefusal } = this.#group;
    if (!isLeader) return { reply: errors.NOT_LEADING, leader };
    if (!isAdmitted) return { reply: errors.NOT_LEADING, leader: 0 };
    if (diskRefusal !== null && !isStopping) {
      return read ? null : { reply: diskRefusal, leader: self };
    }
    // This node is about to transfer the leadership.
    if (isStopping || isDiskUnhealthy) return { reply: errors.NOT_LEADING, leader: 0 };
    const isFull = load.full && (load.reaches(2) || sizeOf(operation) > SMALL_OPERATION_BYTES);
    return isFull ? { reply: errors.TOO_MANY_IN_FLIGHT, leader: self } : null;
  }
}

/**
 * [L9] Only a leader decides that another node is lost, so a forwarded decision is a former leader's, and this leader
 * decides again. The node may have opened new sessions since.
 */
function withoutLateLoss(operation: Operation, from: NodeId): Operation {
  return operation.kind === "lock-node-lost" && operation.node !== from ? NO_OP : operation;
}
