/**
 * Interfaces ("ports") for everything that deterministic code needs from the outside: clocks, timers, disk
 * and network.
 *
 * `storage`, `transport` and `node` implement the ports for production; the simulator implements them with
 * virtual time and injected faults. Ports use callbacks instead of promises, so that the simulator controls
 * the order of completions.
 */
import type { Ballot, GroupId, Millis, NodeId, LogIndex, WallMillis } from "./ids.ts";
import type { Lineage } from "./identity/lineage.ts";
import type { Roster } from "./identity/roster.ts";

/**
 * The clocks of a machine that may be suspended. Use `monotonicMs` for periods that must not end early, such
 * as a promise to other nodes, and for group time. Use `boottimeMs` or `awakeSinceMs` where elapsed time must
 * not be underestimated, such as for this process's own lease or the age of a received message.
 */
export interface Clock {
  /** Fractional milliseconds since an arbitrary start. Never negative. May stop while the machine is suspended. */
  monotonicMs(): Millis;
  /** Like `monotonicMs`, but includes the time spent suspended, which it may overestimate. */
  boottimeMs(): Millis;
  /**
   * Returns the monotonic time since which the machine has certainly not been suspended. `nowMs` must be a
   * fresh reading of `monotonicMs`. A step of the wall clock is treated like a suspend.
   */
  awakeSinceMs(nowMs: Millis): Millis;
  /** Wall clock, whole milliseconds since 1970. */
  wallMs(): WallMillis;
}

/** Deferred calls. A simulator runs them in virtual time. */
export interface Scheduler {
  /** Runs `task` once, after the input of the present event loop iteration has been read. */
  defer(task: () => void): void;
  /** Runs `task` once after at least `delayMs`; returns a function that cancels it. */
  after(delayMs: Millis, task: () => void): () => void;
}

/** Each function takes one character per byte, and returns lower-case hexadecimal digits. */
export interface Hashes {
  readonly sha1: (bytes: string) => string;
  readonly sha256: (bytes: string) => string;
}

/**
 * A log record: a value that a group's acceptor has accepted.
 *
 * The storage receives records instead of bytes, because it packs the records of all groups from one
 * event loop iteration into one stored value (`wire/log-codec.ts`). Each commit is then a single append to the
 * log.
 */
export interface AcceptedRecord {
  readonly group: GroupId;
  readonly index: LogIndex;
  readonly ballot: Ballot;
  /** The encoded entry, opaque to the storage. It is also sent to peers, so it must never be modified. */
  readonly value: Uint8Array;
}

/** The highest ballot that a group's acceptor has promised. */
export interface PromiseRecord {
  readonly group: GroupId;
  readonly ballot: Ballot;
}

/** A change to one state row. The state machine chooses the row ID, which is unique within the group. */
export interface RowWrite {
  readonly row: number;
  /** The row as encoded by `wire/state-codec.ts`, including its checksum. May be a view. Null removes the row. */
  readonly bytes: Uint8Array | null;
}

/**
 * The changes to a group's state since the previous checkpoint, captured between two log entries. The rows
 * and the applied log index become durable atomically.
 */
export interface StateWrite {
  readonly group: GroupId;
  /** The state includes every entry up to and including this log index. */
  readonly appliedIndex: LogIndex;
  /** The group's metadata as encoded by `wire/state-codec.ts`, including its checksum. */
  readonly meta: Uint8Array;
  /** A later row replaces an earlier one with the same ID. Must support repeated iteration, because a failed write is retried. */
  readonly rows: Iterable<RowWrite>;
  /** Log records of this group with `index` at or below this may be dropped; at most `appliedIndex`. */
  readonly cutThrough: LogIndex;
  /** Set if every row of the group has been written again since {@link Storage.damage} asked for it. */
  readonly rewritten?: Rewritten;
}

export interface Rewritten {
  /** The {@link StorageDamage.id} that the rewrite began with. */
  readonly damage: number;
  /** The number of rows that the group has on disk after this checkpoint. */
  readonly rows: number;
}

/** Stored data that no longer matches what was written, and the writes that the storage needs to repair it. */
export interface StorageDamage {
  /** Names the files and the places. */
  readonly reason: string;
  /** Changes when the rewrite of {@link groups} must start again. */
  readonly id: number;
  /** The groups whose checkpoints must write every row again. */
  readonly groups: readonly GroupId[];
  /** True if the repair waits for a commit, which may be empty. */
  readonly needsCommit: boolean;
}

/** One atomic disk commit, with the records that all of the node's groups produced in this event loop iteration. */
export interface Commit {
  /** Newly accepted values, in the order accepted; a log index may come again under a higher ballot. */
  readonly log: readonly AcceptedRecord[];
  /** New promises; the newest per group replaces the one before. */
  readonly promises: readonly PromiseRecord[];
}

/** The durable record of a deleted replica [G1]. It is kept even if the node hosts the group again. */
export interface DropMark {
  readonly group: GroupId;
  /** The highest ballot that the replica had promised. */
  readonly promised: Ballot;
  /**
   * The deleted replica had accepted nothing after this log index. A new replica must start from a snapshot that
   * includes it.
   */
  readonly through: LogIndex;
}

/** Receives null when a write is durable. After an error, no part of the write may be relied on. */
export type Stored = (failure: Error | null) => void;

/**
 * The durable log and state of one node. At most one commit and one checkpoint are in flight at a time. They
 * run independently, so a long checkpoint does not delay commits.
 *
 * Callbacks are never called synchronously. The caller must not modify the byte arrays that it passes until
 * the callback runs.
 */
export interface Storage {
  /** The number of durable commits in the life of the data directory. Only a rollback of the directory lowers it [D3]. */
  readonly logEnd: number;
  /** Null while the files are intact, as far as is known. Absent if the storage does not verify them. */
  readonly damage?: StorageDamage | null;
  /**
   * The time that the disk needed for the latest commit, without the wait of `done` for a busy event loop. Null until
   * the commit is durable. Absent if the storage does not measure it.
   */
  readonly commitMs?: Millis | null;
  /**
   * Atomically makes `commit` durable, then calls `done`. If the disk fails, `done` receives the error, and
   * no part of the commit may be acknowledged.
   */
  commit(commit: Commit, done: Stored): void;
  /**
   * Atomically makes a checkpoint durable, then calls `done`. A failed checkpoint changes nothing, does not
   * truncate the log, and may be retried.
   */
  checkpoint(write: StateWrite, done: Stored): void;
  /** Bytes of log kept for a group, for deciding when to checkpoint. */
  logBytes(group: GroupId): number;
  /**
   * A view of the group's newest durable checkpoint, or null without one. It must be closed. Throws
   * {@link ReadFailure}.
   */
  openSnapshot(group: GroupId): SnapshotView | null;
  /**
   * Starts to replace a group's whole state. No other install or checkpoint of the group may run until this
   * one is finished or aborted.
   */
  install(group: GroupId): SnapshotInstall;
  /**
   * Atomically stores `mark`, the record of a deleted replica, and deletes the group's checkpoint, its rows and its log
   * records up to `mark.through`, including those of commits in flight. No checkpoint or install of the group may be in
   * progress. A failed drop has changed nothing and may be retried.
   */
  drop(mark: DropMark, done: Stored): void;
}

/** Stored data could not be read, because of a disk failure or a lack of file descriptors. */
export class ReadFailure extends Error {
  override readonly name = "ReadFailure";
}

/** A row as it is stored. */
export interface StoredRow {
  readonly row: number;
  readonly bytes: Uint8Array;
}

/** A read-only view of one checkpoint of a group. Later checkpoints do not affect it. */
export interface SnapshotView {
  readonly appliedIndex: LogIndex;
  readonly meta: Uint8Array;
  /**
   * Returns the next rows in ascending ID order: as many as fit in `bytesMax`, but at least one. Returns an
   * empty list at the end. The bytes stay valid and unchanged. Throws {@link ReadFailure}, after which the
   * view is unusable.
   */
  next(bytesMax: number): readonly StoredRow[];
  /** Releases the view, so that the storage can reclaim its space. Idempotent. */
  close(): void;
}

/**
 * A snapshot that is being written to disk. The old state remains valid, even after a crash, until
 * {@link finish} is durable.
 */
export interface SnapshotInstall {
  /** Adds rows. IDs must ascend across all calls. Only one call per install may be in flight. */
  rows(rows: readonly StoredRow[], done: Stored): void;
  /**
   * Switches to the new state. The group's log records up to and including `appliedIndex` become obsolete.
   * May be retried after a failure.
   */
  finish(
    head: {
      readonly appliedIndex: LogIndex;
      readonly meta: Uint8Array;
      readonly cutThrough: LogIndex;
    },
    done: Stored,
  ): void;
  /** Cancels the install and deletes its data. Must not be called after a successful {@link finish}. */
  abort(): void;
}

/** The stored data of each group, which is read at startup before the first commit. */
export interface Recovery {
  /** The number of groups that the data directory was created for or has data of. Other groups have no data. */
  readonly groups: number;
  /** The newest promise of a group, or 0 when it never promised. */
  promise(group: GroupId): Ballot;
  /** The mark of the last replica of the group that this node deleted, or null. */
  dropped(group: GroupId): DropMark | null;
  /** The newest checkpoint of a group, or null: `(appliedIndex, meta)`. */
  checkpoint(group: GroupId): { readonly appliedIndex: LogIndex; readonly meta: Uint8Array } | null;
  /**
   * Calls `visit` with each state row of the group, in order of row id, its checksum verified. The
   * bytes are valid during the call only.
   */
  rows(group: GroupId, visit: (row: number, bytes: Uint8Array) => void): void;
  /**
   * Calls `visit` with each log record of the group after its truncation point, in write order. A log index
   * may occur several times; its last record has the highest ballot.
   */
  log(group: GroupId, visit: (record: AcceptedRecord) => void): void;
  /** Creates the error that aborts startup when the caller finds corrupt data at `place`. */
  damage(place: string, reason: string): Error;
}

/** The address of another node in the cluster. */
export interface PeerAddress {
  readonly id: NodeId;
  /** `host:port`, the host in brackets when it is an IPv6 address. */
  readonly address: string;
}

/** Why there is no link to a node. */
export interface LinkProblem {
  /** True if the node was reached but the handshake failed. False if it is down or cut off. */
  readonly rejected: boolean;
  /** The cause of a rejection: a refusal code of the handshake, or `protocol`. Otherwise empty. */
  readonly code: string;
  readonly reason: string;
}

/** The result of a handshake that only checks whether a node could be linked at an address. */
export type ProbeResult =
  | { readonly kind: "reached" }
  | { readonly kind: "unreachable" | "rejected"; readonly reason: string };

/**
 * Exchanges message bodies with other nodes. A body arrives complete, once and in order, or is lost. A caller
 * that needs a reply must therefore retry.
 */
export interface Transport {
  /**
   * Sends `body` to a node. Returns false if the body was dropped because there is no link or its queue is
   * full. True does not guarantee delivery. The transport may keep the bytes, so the caller must never modify
   * them.
   */
  send(to: NodeId, body: Uint8Array): boolean;
  /** True when there is a link to `to`, so that a body of moderate size would not be dropped. */
  isConnected(to: NodeId): boolean;
  /** True if so much waits to be sent to `to` that the caller should not produce more large bodies. */
  isCongested?(to: NodeId): boolean;
  /** The feature level that a node reported when it last connected, or undefined if it never has. */
  featureLevelOf(node: NodeId): number | undefined;
  /**
   * Sets the members of group 0, and those of the other hosted groups. Both may include this node. Closes the links to
   * removed peers, connects to new peers, and reconnects to peers whose address has changed.
   */
  setPeers(members: readonly PeerAddress[], others?: readonly PeerAddress[]): void;
  /** Returns null while there is a link to `node`, or if it is not a peer. */
  problemOf?(node: NodeId): LinkProblem | null;
  /** Returns the address that a linked node lists for itself, if other nodes could dial it. Otherwise null. */
  announcedAddressOf?(node: NodeId): string | null;
  /** Returns the IP address of a linked node. Otherwise null. */
  ipOf?(node: NodeId): string | null;
  /** Checks that `node` answers at `address` and is acceptable as a member. Neither node stores anything. */
  probe?(node: NodeId, address: string, done: (result: ProbeResult) => void): void;
  /** True while a peer rejects this node as removed. Its links may close before the log tells it so. */
  readonly isRemoved?: boolean;
  /** Changes this node's cluster id and the peers that it accepts, after a split. */
  setLineage?(lineage: Lineage): void;
  /** True once `node` has reported that it durably belongs to a cluster that was split off this one. */
  hasSeceded?(node: NodeId): boolean;
  /** Returns the data directory ID of this node, or the one recorded for a member. Returns null if unknown. */
  directoryOf?(node: NodeId): string | null;
  /**
   * Rejects from now on the nodes that `roster` shows as removed, replaced or having another data directory, and closes
   * their links.
   */
  setRoster?(roster: Roster): void;
  /**
   * Notes that a linked node has reported its {@link Storage.logEnd}. Returns false if the node was rolled back: its link
   * is closed, and the rest of its body must be ignored.
   */
  sawLogEnd?(node: NodeId, logEnd: number): boolean;
}

/** Callbacks of a {@link Transport}; never called from within one of its own methods. */
export interface TransportHandler {
  /**
   * Delivers a body whose checksum has been verified. The handler may keep the bytes, which never change. A
   * body delivered after `disconnected(from)` comes from a newer link.
   */
  received(from: NodeId, body: Uint8Array): void;
  /** A link is ready for sending. Bodies that were sent over the previous link may have been lost. */
  connected(to: NodeId): void;
  /** The link has closed, because the network has failed or the other node has failed or is stopping. */
  disconnected(to: NodeId): void;
}
