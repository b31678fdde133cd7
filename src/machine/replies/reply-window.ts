/**
 * Stores the replies to recent forwarded operations, so that each operation runs exactly once.
 *
 * A node resends a forwarded operation after a timeout or a leader change. All copies have the same (node,
 * boot, sequence). The first copy to be applied is executed, and later copies get its stored reply. Each
 * forwarding node has one *window* of replies:
 *
 * - Each operation carries the *floor*, the lowest sequence number whose reply the node still needs. Replies
 *   below the floor are discarded, and operations below it are not executed.
 * - Sequence numbers restart at each boot. A higher boot number replaces the window, and operations with a
 *   lower boot number are not executed.
 * - If a reply does not fit in the window's byte limit, only a marker is stored. A duplicate then learns that
 *   the operation was executed, but not its result.
 *
 * Windows are replicated state, stored as one row per node. A script rollback does not affect them. When a
 * node is removed from the cluster, its window is closed, so that its delayed operations cannot run. The
 * window reopens if the node joins again.
 */
import { assert } from "../../base/assert.ts";
import type { NodeId } from "../../base/ids.ts";
import { FORWARDED_OPERATIONS_MAX, REPLY_WINDOW_BYTES_MAX } from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import { SequenceMap } from "../../base/collections/sequence-map.ts";
import type { Digest } from "../checks/digest.ts";
import type { OperationOrigin } from "../entry.ts";
import { ANSWER_NOT_KEPT, STRAGGLER, TOO_FAR_AHEAD } from "../error-replies.ts";
import type { StoredReply } from "./reply-content.ts";
import { digestReply, replyBytes } from "./reply-content.ts";
import { COPY, rowFormat } from "../checkpoint/row-fields.ts";
import type { RowLedger } from "../checkpoint/row-ledger.ts";
import { markOf, NOT_STORED } from "../checkpoint/row-ledger.ts";

export interface ReplyWindowLimits {
  /** How far a sequence number may exceed the floor. Default: {@link FORWARDED_OPERATIONS_MAX}. */
  readonly operationsMax?: number;
  /** The size limit of one node's stored replies. Default: {@link REPLY_WINDOW_BYTES_MAX}. */
  readonly bytesMax?: number;
}

/**
 * The boot number that marks a removed node's window as closed. No real boot counter reaches it.
 */
const SHUT = Number.MAX_SAFE_INTEGER;

export interface Window {
  readonly row: number;
  readonly node: NodeId;
  boot: number;
  floor: number;
  /**
   * The number of replies stored during this boot, including dropped ones. It distinguishes
   * versions of the row.
   */
  executed: number;
  /** By sequence number. `undefined` marks a reply that was too large to store. */
  replies: SequenceMap<Reply | undefined>;
  bytes: number;
  /** The fingerprint of the row's stored version, see `machine/checkpoint/row-ledger.ts`. */
  storedMark: number;
}

/** The checkpoint row with the replies that one node may still need. */
export const REPLY_WINDOW_ROW = rowFormat(
  (fields, from: Omit<Window, "replies"> & { readonly replies: readonly StoredReply[] }) => {
    const row = fields.varint(from.row);
    const node = fields.node(from.node);
    const boot = fields.varint(from.boot);
    const floor = fields.varint(from.floor);
    const executed = fields.varint(from.executed);
    const replies = fields.replies(floor, from.replies);
    return { kind: "reply-window" as const, row, node, boot, floor, executed, replies };
  },
);

export type ReplyWindowRow = ReturnType<typeof REPLY_WINDOW_ROW>;

/** The windows of all nodes that have forwarded operations to a group. */
export class ReplyWindows {
  readonly #rows: RowLedger;
  /** In order of row id, which is the order in which the nodes first forwarded an operation. */
  readonly #windows = new Map<NodeId, Window>();
  readonly #dirty = new Set<Window>();
  readonly #operationsMax: number;
  readonly #bytesMax: number;

  constructor(rows: RowLedger, limits: ReplyWindowLimits = {}) {
    this.#rows = rows;
    this.#operationsMax = limits.operationsMax ?? FORWARDED_OPERATIONS_MAX;
    this.#bytesMax = limits.bytesMax ?? REPLY_WINDOW_BYTES_MAX;
  }

  /** How many rows changed since the last {@link takeChanged}. */
  get dirtySize(): number {
    return this.#dirty.size;
  }

  /** The number of stored replies. */
  get size(): number {
    let size = 0;
    for (const { replies } of this.#windows.values()) size += replies.size;
    return size;
  }

  /**
   * Returns the stored reply for a duplicate, or an error if the operation must not run. Otherwise
   * returns undefined: the caller must then execute the operation and pass its reply to {@link
   * keep}.
   */
  answerOf(origin: OperationOrigin): Reply | undefined {
    const { node, boot, sequence, floor } = origin;
    assert(floor <= sequence, "an operation is not below its own floor");
    let window = this.#windows.get(node);
    if (window === undefined) {
      window = this.#add(node, boot, floor);
    } else if (boot > window.boot) {
      this.#begin(window, boot, floor);
    } else if (boot < window.boot || sequence < window.floor) {
      return STRAGGLER;
    } else if (floor > window.floor) {
      this.#raise(window, floor);
    }
    const stored = window.replies.get(sequence);
    if (stored !== undefined) return stored;
    if (window.replies.has(sequence)) return ANSWER_NOT_KEPT;
    return sequence - window.floor < this.#operationsMax ? undefined : TOO_FAR_AHEAD;
  }

  /** Stores the reply to an operation for which {@link answerOf} returned undefined. */
  keep({ node, sequence }: OperationOrigin, reply: Reply): void {
    const window = this.#windows.get(node);
    assert(window?.replies.has(sequence) === false, "an operation is executed once");
    const room = this.#bytesMax - window.bytes;
    const bytes = replyBytes(reply, room);
    window.replies.add(sequence, bytes <= room ? reply : undefined);
    if (bytes <= room) window.bytes += bytes;
    window.executed += 1;
    this.#dirty.add(window);
  }

  /** Returns the nodes that have a window which is not closed. */
  openNodes(): NodeId[] {
    return [...this.#windows.values()].filter(({ boot }) => boot !== SHUT).map(({ node }) => node);
  }

  /** True if the node's window is closed. */
  isRetired(node: NodeId): boolean {
    return this.#windows.get(node)?.boot === SHUT;
  }

  /** Closes a node's window: drops its replies and rejects its delayed operations. */
  retire(node: NodeId): void {
    const window = this.#windows.get(node) ?? this.#add(node, 0, 0);
    this.#begin(window, SHUT, 0);
  }

  /** Reopens the window of a removed node, so that its operations are executed again. */
  admit(node: NodeId): void {
    const window = this.#windows.get(node);
    if (window?.boot === SHUT) this.#begin(window, 0, 0);
  }

  /** Marks every row as changed. */
  touchAll(): void {
    for (const window of this.#windows.values()) this.#dirty.add(window);
  }

  /** Returns the changed rows and marks them clean. */
  takeChanged(): ReplyWindowRow[] {
    const changed: ReplyWindowRow[] = [];
    for (const window of this.#dirty) {
      const mark = windowMark(window);
      this.#rows.store(window.storedMark, mark);
      window.storedMark = mark;
      changed.push(REPLY_WINDOW_ROW(COPY, { ...window, replies: sorted(window) }));
    }
    this.#dirty.clear();
    return changed;
  }

  /**
   * Restores a checkpoint row. Rows must arrive in ascending order of row id. Returns false if the
   * row is invalid.
   */
  restoreRow(stored: ReplyWindowRow): boolean {
    const { row, node, boot, floor, executed } = stored;
    const storedMark = windowMark(stored);
    this.#rows.store(NOT_STORED, storedMark);
    if (this.#windows.has(node) || executed < stored.replies.length) return false;
    const replies = new SequenceMap<Reply | undefined>();
    let bytes = 0;
    for (const { sequence, reply } of stored.replies) {
      if (sequence < floor || sequence - floor >= this.#operationsMax) return false;
      if (replies.has(sequence)) return false;
      if (reply !== undefined) bytes += replyBytes(reply, this.#bytesMax);
      replies.add(sequence, reply);
    }
    if (bytes > this.#bytesMax) return false;
    this.#windows.set(node, { row, node, boot, floor, executed, replies, bytes, storedMark });
    return true;
  }

  /** Adds the replicated state of the windows to the digest. */
  digest(digest: Digest, { withReplies = true } = {}): void {
    digest.addNumber(this.#windows.size);
    for (const window of this.#windows.values()) {
      digest.addNumber(window.row);
      digest.addNumber(window.node);
      digest.addNumber(window.boot);
      digest.addNumber(window.floor);
      digest.addNumber(window.executed);
      digest.addNumber(window.replies.size);
      if (!withReplies) continue;
      for (const { sequence, reply } of sorted(window)) {
        digest.addNumber(sequence);
        digest.addNumber(reply === undefined ? 0 : 1);
        if (reply !== undefined) digestReply(digest, reply);
      }
    }
  }

  #add(node: NodeId, boot: number, floor: number): Window {
    const row = this.#rows.take();
    const common = { row, node, boot, floor, executed: 0, bytes: 0 };
    const window: Window = { ...common, replies: new SequenceMap(), storedMark: NOT_STORED };
    this.#windows.set(node, window);
    this.#dirty.add(window);
    return window;
  }

  #begin(window: Window, boot: number, floor: number): void {
    window.boot = boot;
    window.floor = floor;
    window.executed = 0;
    window.replies = new SequenceMap();
    window.bytes = 0;
    this.#dirty.add(window);
  }

  /**
   * Drops the replies below the new floor. All stored replies are within one window size of the old
   * floor.
   */
  #raise(window: Window, floor: number): void {
    const { replies, floor: from } = window;
    const end = Math.min(floor, from + this.#operationsMax);
    for (let sequence = from; sequence < end && replies.size > 0; sequence += 1) {
      drop(window, sequence);
    }
    window.floor = floor;
    this.#dirty.add(window);
  }
}

function drop(window: Window, sequence: number): void {
  const reply = window.replies.get(sequence);
  if (reply !== undefined) window.bytes -= replyBytes(reply, window.bytes);
  window.replies.delete(sequence);
}

/** Returns the replies in ascending order of sequence number. */
function sorted({ replies }: Window): StoredReply[] {
  const stored = replies.keys().map((sequence) => ({ sequence, reply: replies.get(sequence) }));
  return stored.sort((left, right) => left.sequence - right.sequence);
}

/** Returns the fingerprint of a reply window's row. No two versions of the row have the same boot, floor and count. */
function windowMark(window: Pick<Window, "row" | "boot" | "floor" | "executed">): number {
  const { row, boot, floor, executed } = window;
  return markOf({ row, tokenCounter: boot, deadlineMs: floor, writtenMs: executed });
}
