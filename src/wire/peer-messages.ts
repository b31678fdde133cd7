/**
 * The messages between nodes: Paxos, forwarded operations, snapshots, Pub/Sub and administrative commands.
 *
 * All messages for one peer in one event loop iteration are sent together as a *body*, encoded by
 * `peer-codec.ts`. Messages within a body keep their order, but bodies may be lost, duplicated, delayed or
 * reordered.
 */
import type { ClientIdentity } from "../base/identity/client-identity.ts";
import type { CommandName } from "../base/identity/command-name.ts";
import type { GroupId, Millis, NodeId, LogIndex } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import type { WaitEnd } from "../machine/locks/find-request.ts";
import type { Operation } from "../machine/operation.ts";
import type { PaxosMessage } from "../paxos/messages.ts";
import type { RemoteMessage } from "./remote-messages.ts";

/** A Paxos message for one group. */
export interface ConsensusMessage {
  readonly kind: "paxos";
  readonly group: GroupId;
  readonly message: PaxosMessage;
}

/** One operation of a {@link ForwardMessage}. */
export interface PeerRequest {
  /** True for a read-only operation, which needs no log entry. */
  readonly read: boolean;
  readonly operation: Operation;
  /** The client that sent a write, or "". */
  readonly client: ClientIdentity;
  /** The name of a write from an agent. */
  readonly name: CommandName | null;
}

/**
 * Requests with consecutive sequence numbers for the group's leader. The sender retries each request with the same boot
 * and sequence number until it receives a reply or the deadline passes.
 */
export interface ForwardMessage {
  readonly kind: "forward";
  readonly group: GroupId;
  /** The sender's boot counter. Sequence numbers count the requests that it sends to the group during that boot. */
  readonly boot: number;
  /** The sequence number of the first request. */
  readonly sequence: number;
  /** The attempt number of all requests, starting at 1. A rejection states which attempt it applies to. */
  readonly attempt: number;
  /** The lowest sequence number for which the sender still needs a reply; at most `sequence`. */
  readonly floor: number;
  /** The time remaining until the first request's deadline. It is a duration because the nodes' clocks differ. */
  readonly deadlineMs: Millis;
  /** Not empty. */
  readonly requests: readonly PeerRequest[];
}

/** The replies to forwarded requests with consecutive sequence numbers. They need not be of one {@link ForwardMessage}. */
export interface ForwardedMessage {
  readonly kind: "forwarded";
  readonly group: GroupId;
  readonly boot: number;
  /** The sequence number of the first request. */
  readonly sequence: number;
  /** The number of the attempt that this message replies to. */
  readonly attempt: number;
  /** `refused` means that the replying node has not executed the operations and will not do so. */
  readonly outcome: "reply" | "refused";
  /** For refused operations, the leader according to the replying node, or 0 if unknown. */
  readonly leader: NodeId;
  /** The replies for the clients, or the reasons if the operations were refused. Not empty. */
  readonly replies: readonly Reply[];
}

/**
 * The outcome of a waiting request. The leader sends it to the client's node after applying the entry. If the
 * message is lost, that node queries the outcome; see `find-request.ts`.
 */
export interface WaitAnswerMessage extends WaitEnd {
  readonly kind: "wait-answer";
  readonly group: GroupId;
  /** The receiver's boot counter. `request` is the request's number within that boot. */
  readonly boot: number;
  readonly request: number;
  /**
   * True if, at the time of sending, no other node could be leader and no lease granted by this reply had
   * expired. If false, the receiver queries the outcome instead.
   */
  readonly isCurrent: boolean;
}

/** Requests a snapshot at `index` or later, because the sender's log ends before the receiver's log begins. */
export interface SnapshotRequestMessage {
  readonly kind: "snapshot-request";
  readonly group: GroupId;
  readonly index: LogIndex;
}

/** A state row and its id, as the storage holds them. */
export interface SnapshotRow {
  readonly row: number;
  readonly bytes: Uint8Array;
}

/** Part of a group's checkpointed state. */
export interface SnapshotChunkMessage {
  readonly kind: "snapshot-chunk";
  readonly group: GroupId;
  /** Identifies the snapshot transfer among those of the sender. */
  readonly transfer: number;
  /** Counts the chunks of a transfer, from 0. */
  readonly index: number;
  readonly appliedIndex: LogIndex;
  /** The group's metadata in chunk 0. Empty in all other chunks. */
  readonly meta: Uint8Array;
  /** Sorted by ascending ID, within and across chunks. */
  readonly rows: readonly SnapshotRow[];
  /** True for the final chunk. */
  readonly last: boolean;
}

/** Acknowledges chunk `index`, which allows the next chunk to be sent. */
export interface SnapshotAckMessage {
  readonly kind: "snapshot-ack";
  readonly group: GroupId;
  readonly transfer: number;
  readonly index: number;
}

/** A `PAXOS.*` command, forwarded to the node that can execute it. */
export interface AdminMessage {
  readonly kind: "admin";
  /** Chosen by the sender and echoed in the reply. */
  readonly id: number;
  /** The command and its arguments, with one character per byte. */
  readonly args: readonly string[];
}

/** An {@link AdminMessage} that names the client that sent the command. */
export interface ClientAdminMessage extends Omit<AdminMessage, "kind"> {
  readonly kind: "client-admin";
  readonly client: ClientIdentity;
}

/** The reply to an {@link AdminMessage}. */
export interface AdminReplyMessage {
  readonly kind: "admin-reply";
  readonly id: number;
  readonly reply: Reply;
}

/** Message that a client has published, for the subscribers of another node. */
export interface PublishMessage {
  readonly kind: "publish";
  /** The channel and the message both have one character per byte. */
  readonly channel: string;
  readonly message: string;
}

/** A {@link PublishMessage} for a shard channel. */
export interface ShardPublishMessage extends Omit<PublishMessage, "kind"> {
  readonly kind: "shard-publish";
}

/** A {@link PublishMessage} for a channel in a tenant's namespace. */
export interface TenantPublishMessage extends Omit<PublishMessage, "kind"> {
  readonly kind: "tenant-publish";
  readonly db: number;
  readonly sharded: boolean;
}

/** Asks another node about its subscriptions, for the PUBSUB command. */
export interface SubscriptionsMessage {
  readonly kind: "subscriptions";
  /** Chosen by the sender and echoed in the reply. */
  readonly id: number;
  /** All nodes known to the sender: the queried nodes and the sender itself. */
  readonly nodes: readonly NodeId[];
  /** Subcommand of PUBSUB and its arguments, one character per byte. */
  readonly question: readonly string[];
}

/** The reply to a {@link SubscriptionsMessage}. */
export interface SubscriptionsReplyMessage {
  readonly kind: "subscriptions-reply";
  readonly id: number;
  readonly reply: Reply;
}

/**
 * The sender's count of durable commits (`Storage.logEnd`), which covers every Paxos vote in the same batch of messages
 * [D3]. It comes first in its batch.
 */
export interface LogEndMessage {
  readonly kind: "log-end";
  readonly logEnd: number;
}

export type PeerMessage =
  | ConsensusMessage
  | ForwardMessage
  | ForwardedMessage
  | WaitAnswerMessage
  | SnapshotRequestMessage
  | SnapshotChunkMessage
  | SnapshotAckMessage
  | AdminMessage
  | ClientAdminMessage
  | AdminReplyMessage
  | PublishMessage
  | ShardPublishMessage
  | TenantPublishMessage
  | SubscriptionsMessage
  | SubscriptionsReplyMessage
  | LogEndMessage
  | RemoteMessage;

/** Returns the number of requests or replies in a batch, and 1 for any other message. */
export function batchLength(message: PeerMessage): number {
  if (message.kind === "forward") return message.requests.length;
  return message.kind === "forwarded" ? message.replies.length : 1;
}
