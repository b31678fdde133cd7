/**
 * Stores the replies to blocking pops for a short time. If the leader fails before it delivers a reply, the client's
 * node fetches it from the next leader (see `find-request.ts`). Otherwise the popped element would be lost. Lock grants
 * need no stored reply, because the holder record contains the same information.
 *
 * A reply with an element stays until it is delivered or expires, see `kept-elements.ts`. Any other may be evicted, as may
 * one that was stored below the feature `keptElements`. A named pop has its element in its receipt instead.
 */
import type { Millis, NodeId } from "../../../base/ids.ts";
import {
  ELEMENT_ANSWER_KEPT_MS,
  ELEMENT_ANSWERS_BYTES_MAX,
  KEPT_RECORDS_MEMORY_SHARE,
  LOCK_WAITER_OVERHEAD_BYTES,
} from "../../../base/limits.ts";
import type { Reply } from "../../../base/reply.ts";
import type { StoredReply } from "../../replies/reply-content.ts";
import { replyBytes } from "../../replies/reply-content.ts";
import type { LockLedger } from "../lock-ledger.ts";
import { LockRecord } from "../lock-records.ts";
import type { LockWithdrawOperation } from "../lock-operation.ts";
import type { KeptElements } from "./kept-elements.ts";

type RequestId = Pick<LockWithdrawOperation, "node" | "boot" | "request">;

export class ElementAnswer extends LockRecord {
  readonly node: NodeId;
  readonly boot: number;
  readonly request: number;
  /** The group time at which the element's key expires, or 0 for never. */
  readonly endsMs: Millis;
  /** The stored reply, as a one-element list so that it can share the encoding of forwarded replies. */
  readonly replies: readonly StoredReply[];
  /** The database of an element that is kept until its delivery, in decimal. Absent if the reply may be evicted. */
  readonly keptIn?: string | undefined;

  constructor(row: number, from: RequestId & Pick<ElementAnswer, "endsMs" | "replies" | "keptIn">) {
    super(row);
    this.node = from.node;
    this.boot = from.boot;
    this.request = from.request;
    this.endsMs = from.endsMs;
    this.replies = from.replies;
    this.keptIn = from.keptIn;
  }
}

export class ElementAnswers {
  readonly #ledger: LockLedger;
  /** In insertion order, which is also the order of the deadlines. */
  readonly #byRequest = new Map<string, ElementAnswer>();
  /** The replies that may be evicted, in the same order. */
  readonly #evictable = new Set<ElementAnswer>();
  /** The size of those replies. */
  #bytes = 0;
  readonly #kept: KeptElements;

  constructor(ledger: LockLedger, kept: KeptElements) {
    this.#kept = kept;
    this.#ledger = ledger;
  }

  [Symbol.iterator](): Iterator<ElementAnswer> {
    return this.#byRequest.values();
  }

  keep(
    requestId: RequestId,
    reply: Reply,
    terms: Pick<ElementAnswer, "endsMs" | "keptIn"> & { readonly nowMs: Millis },
  ): void {
    const { node, boot, request } = requestId;
    const { endsMs, keptIn, nowMs } = terms;
    const replies = [{ sequence: 0, reply }];
    const row = this.#ledger.nextRowId();
    const answer = new ElementAnswer(row, { node, boot, request, endsMs, replies, keptIn });
    answer.deadlineMs = nowMs + ELEMENT_ANSWER_KEPT_MS;
    this.#ledger.markDirty(answer);
    this.#add(answer);
    this.#dropAbove(ELEMENT_ANSWERS_BYTES_MAX);
  }

  /**
   * Drops the oldest stored replies until they use no more memory than is free. `freeBytes` is the currently free
   * memory.
   */
  leaveRoom(freeBytes: number): void {
    this.#dropAbove((this.#bytes + freeBytes) / 2);
  }

  /** Drops the oldest replies until the rest fit their share of the group's memory. The newest reply is always kept. */
  trimToShare(groupBytesMax: number): void {
    this.#dropAbove(groupBytesMax * KEPT_RECORDS_MEMORY_SHARE, 1);
  }

  #dropAbove(bytesMax: number, countLeast = 0): void {
    // Return early, because creating a Map iterator is slow after many deletions.
    if (this.#bytes <= bytesMax) return;
    for (const oldest of this.#evictable) {
      if (this.#bytes <= bytesMax || this.#evictable.size <= countLeast) return;
      this.forget(oldest);
    }
  }

  find(requestId: RequestId): ElementAnswer | null {
    return this.#byRequest.get(idOf(requestId)) ?? null;
  }

  forget(answer: ElementAnswer): void {
    this.#byRequest.delete(idOf(answer));
    if (this.#evictable.delete(answer)) this.#count(-bytesOf(answer));
    else this.#kept.remove(Number(answer.keptIn), replyOf(answer));
    this.#ledger.heap.remove(answer);
    this.#ledger.removeRow(answer);
  }

  /** Adds a reply from a checkpoint. Returns false for a duplicate. */
  restore(answer: ElementAnswer): boolean {
    if (this.find(answer) !== null) return false;
    this.#add(answer);
    return true;
  }

  #add(answer: ElementAnswer): void {
    this.#byRequest.set(idOf(answer), answer);
    if (answer.keptIn === undefined) {
      this.#evictable.add(answer);
      this.#count(bytesOf(answer));
    } else this.#kept.add(Number(answer.keptIn), replyOf(answer));
    this.#ledger.heap.push(answer);
  }

  #count(bytes: number): void {
    this.#bytes += bytes;
    this.#ledger.addBytes(bytes);
  }
}

function idOf({ node, boot, request }: RequestId): string {
  return `${node}.${boot}.${request}`;
}

function replyOf({ replies }: ElementAnswer): Reply {
  return replies[0]?.reply ?? null;
}

function bytesOf(answer: ElementAnswer): number {
  return LOCK_WAITER_OVERHEAD_BYTES + replyBytes(replyOf(answer), ELEMENT_ANSWERS_BYTES_MAX);
}
