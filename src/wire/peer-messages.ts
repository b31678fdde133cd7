/**
 * The messages between nodes: Paxos, forwarded operations, snapshots, Pub/Sub and administrative commands.
 *
 * All messages for one peer in one event loop iteration are sent together as a *body*, encoded by
 * `peer-codec.ts`. Messages within a body keep their order, but bodies may be lost, duplicated, delayed or
 * reordered.
 */
import type { ClientIdentity } from "../base/client-identity.ts";
import type { GroupId, Millis, NodeId, LogIndex } from "../base/ids.ts";
import type { Reply } from "../base/reply.ts";
import type { WaitEnd } from "../machine/locks/find-request.ts";
import type { Operation } from "../machine/operation.ts";
import type { PaxosMessage } from "../paxos/messages.ts";
import type { RemoteMessage } from "./remote-messages.ts";

/** A message of one group's consensus. */
export interface ConsensusMessage {
  readonly kind: "paxos";
  readonly group: GroupId;
  readonly message: PaxosMessage;
}

/**
 * An operation for the group's leader. It is sent again, with the same boot and sequence, until it is
 * answered or its time is over.
 */
export interface ForwardMessage {
  readonly kind: "forward";
  readonly group: GroupId;
  /** The sender's start of its data folder, and its place among what that start sent to the group. */
  readonly boot: number;
  readonly sequence: number;
  /** Counts how often the sender has sent it, from 1; whoever refuses it says which it refused. */
  readonly attempt: number;
  /** The lowest sequence for which the sender still wants an answer; at most `sequence`. */
  readonly floor: number;
  /** True when it reads only and so needs no log entry. */
  readonly read: boolean;
  /** How much of its time is left. Not a point in time, since clocks differ. */
  readonly deadlineMs: Millis;
  readonly operation: Operation;
  /** The client that sent a write. Set it only if the receiver has the feature `clientIdentity`. */
  readonly client?: ClientIdentity | undefined;
}

/** The answer to a {@link ForwardMessage}. */
export interface ForwardedMessage {
  readonly kind: "forwarded";
  readonly group: GroupId;
  readonly boot: number;
  readonly sequence: number;
  /** Which of the sender's attempts is answered. */
  readonly attempt: number;
  /** `refused`: it was not and will not be executed by the answering node. */
  readonly outcome: "reply" | "refused";
  /** Answer for the client; of a refused one, the reason. */
  readonly reply: Reply;
  /** Of a refused one: who leads as far as the answering node knows, 0 where it does not know. */
  readonly leader: NodeId;
}

/**
 * What a wait of a client of the receiving node has come to, told by the leader that has applied the entry. Should it
 * get lost, the node asks, see `find-request.ts`.
 */
export interface WaitAnswerMessage extends WaitEnd {
  readonly kind: "wait-answer";
  readonly group: GroupId;
  /** The receiver's start, and the number of the request there. */
  readonly boot: number;
  readonly request: number;
  /** Nobody else could lead when it was sent, nor was a lease over that it grants; if not, the node asks. */
  readonly isCurrent: boolean;
}

/** "My log ends before your log begins: send me the state at `index` or later." */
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
  /** Which transfer of the sender this belongs to. */
  readonly transfer: number;
  /** Counts the chunks of a transfer, from 0. */
  readonly index: number;
  readonly appliedIndex: LogIndex;
  /** The group-wide part, in chunk 0; empty in all others. */
  readonly meta: Uint8Array;
  /** In ascending order of id, also from chunk to chunk. */
  readonly rows: readonly SnapshotRow[];
  /** Nothing follows. */
  readonly last: boolean;
}

/** "Chunk `index` has arrived, send the next." */
export interface SnapshotAckMessage {
  readonly kind: "snapshot-ack";
  readonly group: GroupId;
  readonly transfer: number;
  readonly index: number;
}

/** A PAXOS command for the node that can carry it out. */
export interface AdminMessage {
  readonly kind: "admin";
  /** Chosen by the sender, comes back with the answer. */
  readonly id: number;
  /** Words of the command, one character per byte. */
  readonly args: readonly string[];
}

/** An {@link AdminMessage} that names the client that sent the command. It needs the feature `clientIdentity`. */
export interface ClientAdminMessage extends Omit<AdminMessage, "kind"> {
  readonly kind: "client-admin";
  readonly client: ClientIdentity;
}

/** The answer to an {@link AdminMessage}. */
export interface AdminReplyMessage {
  readonly kind: "admin-reply";
  readonly id: number;
  readonly reply: Reply;
}

/** Message that a client has published, for the subscribers of another node. */
export interface PublishMessage {
  readonly kind: "publish";
  /** Both one character per byte. */
  readonly channel: string;
  readonly message: string;
}

/** The same for a shard channel. */
export interface ShardPublishMessage extends Omit<PublishMessage, "kind"> {
  readonly kind: "shard-publish";
}

/** The same of a tenant, whose channels are its own. */
export interface TenantPublishMessage extends Omit<PublishMessage, "kind"> {
  readonly kind: "tenant-publish";
  readonly db: number;
  readonly sharded: boolean;
}

/** "Who is subscribed at your node?" */
export interface SubscriptionsMessage {
  readonly kind: "subscriptions";
  /** Chosen by the sender, comes back with the answer. */
  readonly id: number;
  /** The nodes that are asked, and the sender: all there are, as far as it knows. */
  readonly nodes: readonly NodeId[];
  /** Subcommand of PUBSUB and its arguments, one character per byte. */
  readonly question: readonly string[];
}

/** The answer to a {@link SubscriptionsMessage}. */
export interface SubscriptionsReplyMessage {
  readonly kind: "subscriptions-reply";
  readonly id: number;
  readonly reply: Reply;
}

/**
 * The sender's `Storage.logEnd`, which covers every vote in the same body [D3]. It is the first message of its body, and
 * needs the feature `memberDirectories`.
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
