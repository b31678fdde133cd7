/** A log entry: a batch of operations, with the leader's timestamps and the origin of each forwarded operation. */
import type { ClientIdentity } from "../base/identity/client-identity.ts";
import type { CommandName } from "../base/identity/command-name.ts";
import type { Millis, NodeId, WallMillis } from "../base/ids.ts";
import type { Operation } from "./operation.ts";

/**
 * Uniquely identifies a proposal. A deposed leader can therefore compare the chosen bytes with its own proposal
 * to learn whether its batch was committed.
 */
export interface ProposalName {
  readonly node: NodeId;
  /** The boot counter of the proposing node. */
  readonly boot: number;
  /** Counts the node's proposals since it started, from 1. */
  readonly number: number;
}

/**
 * A proposal and its predecessor. A leader may have several proposals pending, and its successor may recover only
 * a later one, which would reorder pipelined commands:
 *
 *     proposed   … 7 ◀── 8 ◀── 9        chosen   … 7  no-op  9
 *
 * To prevent this, an entry is skipped (it is *void*) unless its predecessor was the last entry executed. In the
 * example, entry 9 is void.
 */
export interface Proposal extends ProposalName {
  /**
   * The number of the same node's proposal that must be executed immediately before this one, or 0 if the leader
   * had no pending proposal.
   */
  readonly after: number;
}

/**
 * Identifies a forwarded operation. The origin node resends an operation whose outcome it does not know, and the
 * state machine uses the sequence number to detect duplicates; see `replies/reply-window.ts`.
 */
export interface OperationOrigin {
  /** The position of the operation in the entry. */
  readonly index: number;
  readonly node: NodeId;
  /** The boot counter of the origin node. Sequence numbers restart with each boot. */
  readonly boot: number;
  /** Increases with each operation that the origin node sends to the group. */
  readonly sequence: number;
  /**
   * The lowest sequence number whose reply the origin node still needs; older replies can be discarded. It is at
   * most `sequence`, and less than `FORWARDED_OPERATIONS_MAX` below it.
   */
  readonly floor: number;
}

export interface Entry {
  /** The entry's feature level (`feature-level.ts`). The state machine uses the highest level that it has seen. */
  readonly level: number;
  /** Group time, the clock for leases. It never decreases and never runs faster than real time. */
  readonly nowMs: Millis;
  /**
   * The leader's wall clock, used for absolute expiry times such as PXAT and for TIME in scripts, but never for
   * leases.
   */
  readonly wallMs: WallMillis;
  /** The leader's `StampClock`, if it differs noticeably from {@link wallMs}. Only receipts use it. */
  readonly stampMs?: WallMillis;
  readonly operations: readonly Operation[];
  /**
   * The client that sent each operation; empty for an operation of a node itself. It may be absent if no
   * operation has a client.
   */
  readonly clients?: readonly ClientIdentity[] | undefined;
  /** The name of each operation that came through an agent, see `receipts/`. Absent if no operation has one. */
  readonly names?: readonly (CommandName | undefined)[] | undefined;
  /** Null in a single-node cluster, where leadership cannot change. */
  readonly proposal: Proposal | null;
  /**
   * The group's memory limit in bytes, if it is below the built-in maximum. It is logged so that all replicas
   * reject the same writes.
   */
  readonly stateBytesMax?: number;
  /** Only entries that were stored below feature level 17 have it. It has no effect. */
  readonly redlockQuorum?: number;
  /** One item per forwarded operation, in ascending order of index. */
  readonly origins: readonly OperationOrigin[];
}

/** The shared, empty `origins` list of entries without forwarded operations. */
export const NO_ORIGINS: readonly OperationOrigin[] = Object.freeze([]);
