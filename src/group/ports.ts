/**
 * The two interfaces between the router and a local replica, which do not import each other.
 *
 *     GroupClient ── ReplicaPort ──▶ GroupReplica     requests, while this node is the leader
 *     ForwardQueue ◀─ ForwardPort ── GroupReplica     requests that change hands with the leadership
 */
import type { Millis, NodeId } from "../base/ids.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import type { Operation } from "../machine/operation.ts";
import type { HostedGroup } from "./hosted-group.ts";
import type { KeyWitness } from "./key-witness.ts";
import type { OriginSink, ReplySink } from "./request.ts";

/**
 * The router's view of a local replica. Except for `tryRead`, its request methods may be called only while
 * `isLeader`.
 */
export interface ReplicaPort extends HostedGroup {
  /** The error with which the leader rejects writes because too many disks have failed, or null. */
  readonly diskRefusal: ErrorReply | null;
  write(operation: Operation, sink: ReplySink): void;
  read(operation: Operation, sink: ReplySink): void;
  readBehindWrites(operation: Operation, sink: ReplySink): void;
  tryRead(operation: Operation): Reply | undefined;
}

/** A request of a local client that waits for a leader. */
export interface ForwardRequest {
  readonly operation: Operation;
  readonly read: boolean;
  readonly sink: ReplySink;
  /** The tick at which the request arrived. Its timeout counts from there. */
  readonly sinceTick: number;
}

/** A request that was sent to an earlier leader. The state machine recognises a duplicate by its `sequence`. */
export interface SentRequest extends ForwardRequest, OriginSink {
  readonly sequence: number;
}

/** Receives the contents of a forward queue in their original order. */
export interface ForwardVisitor {
  /** Receives a request that was already sent. `floor` is the lowest sequence number that has no reply yet. */
  sent(request: SentRequest, floor: number): void;
  unsent(request: ForwardRequest): void;
}

export interface ForwardPort {
  readonly size: number;
  /**
   * True while a former leader waits to learn the outcome of its proposals. New requests are held back to keep
   * their order.
   */
  held: boolean;
  /** Resends all unanswered requests to a new leader. Pass 0 if there is none. */
  setLeader(leader: NodeId): void;
  /** Inserts requests ahead of those that have not been sent yet. */
  prepend(requests: readonly ForwardRequest[]): void;
  /** Passes all requests to the local replica, which has become the leader. */
  takeOver(visitor: ForwardVisitor): void;
  /**
   * Makes the new leader commit an empty entry. A former leader learns the outcome of its proposals only when their
   * log indexes are committed, which might never happen in an idle group.
   */
  proposeNoOp(): void;
  /** Returns a boot time before the request was first sent, or null if it has had its reply. */
  sentMsOf(sequence: number): Millis | null;
  /**
   * Replies to a write, unless it has had its reply. Returns false, without replying, while an earlier request has none.
   * Reads of other client connections do not count.
   */
  answerInOrder(sequence: number, reply: Reply): boolean;
  /** True while the leader's own reply to a request of {@link answerInOrder} is awaited. */
  readonly hasUnconfirmedAnswers: boolean;
  /** Sends the requests that are ready. Called whenever the replica loop processes the group. */
  flush(): void;
  /** Handles timeouts and retries. Called once per tick. */
  expire(graceTicks: number): void;
  /**
   * Returns the client-tracking listener of a forwarded write that is being applied. Call it in sequence number
   * order.
   */
  witnessOf(sequence: number): KeyWitness | null;
}
