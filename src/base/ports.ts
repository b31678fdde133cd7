/**
 * Interfaces ("ports") for everything that deterministic code needs from the outside: clocks, timers, disk
 * and network.
 *
 * `storage`, `transport` and `node` implement the ports for production; the simulator implements them with
 * virtual time and injected faults. Ports use callbacks instead of promises, so that the simulator controls
 * the order of completions.
 */
import type { Ballot, GroupId, Millis, NodeId, LogIndex, WallMillis } from "./ids.ts";
import type { Lineage } from "./lineage.ts";
import type { Roster } from "./roster.ts";

/**
 * The clocks of a machine that may be suspended. What must not end early goes by `monotonicMs`: a
 * promise to other nodes, group time. What must not last too long goes by the other two: a lease that
 * this process has, the age of what it has heard.
 */
export interface Clock {
  /**
   * Monotonic milliseconds since an arbitrary start, with fraction. May stand still while the machine is
   * suspended. Never negative.
   */
  monotonicMs(): Millis;
  /** As `monotonicMs`, and counts the time that the machine was suspended; rather too much of it. */
  boottimeMs(): Millis;
  /**
   * `monotonicMs` may have stood still before this time of it, and has not from then until `nowMs`, which
   * is a reading of just now. A wall clock that was set looks the same.
   */
  awakeSinceMs(nowMs: Millis): Millis;
  /** Wall clock, whole milliseconds since 1970. */
  wallMs(): WallMillis;
}

/** Deferred calls. A simulator runs them in virtual time. */
export interface Scheduler {
  /** Runs `task` once, after the input of the present event-loop turn has been read. */
  defer(task: () => void): void;
  /** Runs `task` once after at least `delayMs`; returns a function that cancels it. */
  after(delayMs: Millis, task: () => void): () => void;
}

/**
 * A value that a group's acceptor has accepted: what the log is made of.
 *
 * The storage gets records, not bytes, because it packs the records of all groups of one turn into
 * a single stored value (`wire/log-codec.ts`): one append at the right edge of the log per commit.
 */
export interface AcceptedRecord {
  readonly group: GroupId;
  readonly index: LogIndex;
  readonly ballot: Ballot;
  /** The entry's bytes, opaque here. They also go to peers, so nobody may ever change them. */
  readonly value: Uint8Array;
}

/** The highest ballot that a group's acceptor has promised. */
export interface PromiseRecord {
  readonly group: GroupId;
  readonly ballot: Ballot;
}

/** A state row of one group: a row id the machine chose, unique in the group, and its bytes. */
export interface RowWrite {
  readonly row: number;
  /** As `wire/state-codec.ts` makes them, checksum at the end; perhaps a view. `null` removes the row. */
  readonly bytes: Uint8Array | null;
}

/**
 * Changes of a group's applied state since the checkpoint before, taken between two applies.
 * The rows and the applied log index become durable together or not at all.
 */
export interface StateWrite {
  readonly group: GroupId;
  /** The state includes every entry up to and including this log index. */
  readonly appliedIndex: LogIndex;
  /** As `wire/state-codec.ts` makes it, checksum at the end. */
  readonly meta: Uint8Array;
  /** May be walked through again, as a write that failed is tried again. */
  readonly rows: Iterable<RowWrite>;
  /** Log records of this group with `index` at or below this may be dropped; at most `appliedIndex`. */
  readonly cutThrough: LogIndex;
}

/** One disk commit: everything all groups of the node want durable in this turn. Atomic. */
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
  /** The replica had accepted nothing after this log index. A new replica must start from a snapshot that includes it. */
  readonly through: LogIndex;
}

/** Told how a write ended: null when it is durable, else why nothing of it may be relied on. */
export type Stored = (failure: Error | null) => void;

/**
 * Durable log and state of one node. One commit and one checkpoint are in flight at a time, the two
 * independent of each other, so that a long checkpoint delays no commit.
 *
 * No callback is called before the call that it was given to has returned. The storage may read byte
 * arrays until their callback, so the caller must not change them.
 */
export interface Storage {
  /** The number of durable commits in the life of the data directory. Only a rollback of the directory lowers it [D3]. */
  readonly logEnd: number;
  /**
   * Makes `commit` durable as one atomic unit and then calls `done`; on a failing disk calls
   * `done` with the reason, after which nothing of it may be acknowledged.
   */
  commit(commit: Commit, done: Stored): void;
  /**
   * Makes a checkpoint durable as one atomic unit and then calls `done`. A failed one has changed
   * nothing and may be tried again; what it was to cut from the log is still there.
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
   * Begins to replace a group's whole state. One at a time for a group, and no checkpoint of that
   * group until it is finished or aborted.
   */
  install(group: GroupId): SnapshotInstall;
  /**
   * Atomically stores the mark and deletes the group's checkpoint, its rows and its log records up to `mark.through`,
   * including those of commits in flight. No checkpoint or install of the group may be in progress. A failed drop has
   * changed nothing and may be retried.
   */
  drop(mark: DropMark, done: Stored): void;
}

/** The disk did not give what it holds: it fails, or this process has no descriptor left. */
export class ReadFailure extends Error {
  override readonly name = "ReadFailure";
}

/** A row as it is stored. */
export interface StoredRow {
  readonly row: number;
  readonly bytes: Uint8Array;
}

/** One checkpoint of a group, as it stays while newer ones are made. */
export interface SnapshotView {
  readonly appliedIndex: LogIndex;
  readonly meta: Uint8Array;
  /**
   * The next rows, by ascending id: at least one, and more while they fit into `bytesMax`; none at
   * the end. The bytes stay valid and unchanged. Throws {@link ReadFailure}; then nothing more can be read.
   */
  next(bytesMax: number): readonly StoredRow[];
  /** Lets the storage use the space of what is newer again. May be called again. */
  close(): void;
}

/**
 * The new state of a group on its way to the disk. Until {@link finish} is durable the old state is
 * the valid one, whatever crashes; from then on the new one is.
 */
export interface SnapshotInstall {
  /** Adds rows, by ascending id over all calls. One call of the install is in flight at a time. */
  rows(rows: readonly StoredRow[], done: Stored): void;
  /**
   * Swaps the new state in. Log records of the group at or below `appliedIndex` mean nothing from then
   * on. May be tried again when it has failed.
   */
  finish(
    head: {
      readonly appliedIndex: LogIndex;
      readonly meta: Uint8Array;
      readonly cutThrough: LogIndex;
    },
    done: Stored,
  ): void;
  /** Gives it up; what was written is cleared away. Not after a durable {@link finish}. */
  abort(): void;
}

/** Stored data that {@link Storage} gives back at start, group by group, before the first commit. */
export interface Recovery {
  /** How many groups the data folder was created for, or has anything of. Any other has stored nothing. */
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
   * Calls `visit` with each log record of the group above its last cut, in the order written. A
   * log index may come several times; the last one is the one with the highest ballot.
   */
  log(group: GroupId, visit: (record: AcceptedRecord) => void): void;
  /** The error that ends a start whose reader found that `place` of what it was given is not whole. */
  damage(place: string, reason: string): Error;
}

/** Where another node of the cluster is reached. */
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
 * Bodies to and from the other nodes. Delivery is not promised: a body arrives whole, once and in
 * the order sent, or not at all, and everybody who needs an answer asks again.
 */
export interface Transport {
  /**
   * Sends `body` to a node. False: dropped, for there is no link or its queue is full. True
   * promises nothing: the link may break before the body is through. The transport may read the
   * bytes for as long as it likes, so the caller must not change them.
   */
  send(to: NodeId, body: Uint8Array): boolean;
  /** True when there is a link to `to`, so that a body of moderate size would not be dropped. */
  isConnected(to: NodeId): boolean;
  /** The feature level that a node said it knows when it was linked last; undefined before. */
  featureLevelOf(node: NodeId): number | undefined;
  /** The node's `--hold-feature-level` when it was linked last, if it had one. */
  pinnedLevelOf?(node: NodeId): number | undefined;
  /**
   * The nodes to be connected with from now on; this node itself is ignored. Links to nodes that are
   * no longer named are closed, those to new ones are opened, a changed address is dialled anew.
   */
  setPeers(peers: readonly PeerAddress[]): void;
  /** Returns null while there is a link to `node`, or if it is not a peer. */
  problemOf?(node: NodeId): LinkProblem | null;
  /** Returns the address that a linked node lists for itself, if other nodes could dial it. Otherwise null. */
  announcedAddressOf?(node: NodeId): string | null;
  /** Checks that `node` answers at `address` and is acceptable as a member. Neither node stores anything. */
  probe?(node: NodeId, address: string, done: (result: ProbeResult) => void): void;
  /** True while a peer rejects this node as removed. Its links may close before the log tells it so. */
  readonly isRemoved?: boolean;
  /** Changes this node's cluster id and the peers that it accepts, after a split. */
  setLineage?(lineage: Lineage): void;
  /** True once `node` has reported that it durably belongs to a cluster that was split off this one. */
  hasSeceded?(node: NodeId): boolean;
  /** Returns the ID of this node's own data directory, or of the one with which a member was met. Otherwise null. */
  directoryOf?(node: NodeId): string | null;
  /** Rejects the nodes that contradict the roster from now on, and closes their links. */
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
   * A body has come, already checked for damage. The bytes are the handler's to keep, and nobody
   * changes them. What comes after `disconnected(from)` is of a newer link.
   */
  received(from: NodeId, body: Uint8Array): void;
  /** A link is up: bodies may be sent. What was sent over the link before may be lost. */
  connected(to: NodeId): void;
  /** The link is gone: the other node, or the network, has failed or is stopping. */
  disconnected(to: NodeId): void;
}
