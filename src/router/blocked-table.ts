/**
 * The table of this node's blocked requests. It enforces their limits and deadlines, and ends them at shutdown. A
 * disconnect or CLIENT UNBLOCK reaches a request directly from its connection. There are two kinds of entries:
 *
 * - A *wait* is queued in a group: LOCK.ACQUIRE with WAIT, or a blocking pop. The group enforces its timeout. The
 *   deadline here is a backstop, because group time stands still without a leader. It is counted in ticks, so that a
 *   node that was paused first gets a chance to ask how its waits have ended.
 * - A *poll* exists only on this node: LOCK.WATCH, or LOCK.TICKET with WAIT. Its deadline is the client's timeout
 *   itself, so it uses a timer with millisecond resolution.
 */
import { isWithinShare } from "../base/fair-share.ts";
import type { HeapItem } from "../base/collections/heap.ts";
import { Heap, NOT_IN_HEAP } from "../base/collections/heap.ts";
import type { Millis } from "../base/ids.ts";
import { LOCK_REQUESTS_MAX, LOCK_WATCHERS_MAX } from "../base/limits.ts";
import type { Scheduler } from "../base/ports.ts";
import type { Reply } from "../base/reply.ts";
import { isTenantDatabase } from "../machine/namespace.ts";
import type { BlockedRequest } from "./blocked-request.ts";

export interface Wait extends BlockedRequest, HeapItem {
  /** Unique within one run of this node. */
  readonly number: number;
  readonly deadlineTick: number;
  /** Replies without waiting for the group, in the last step of a shutdown. */
  dismiss(): void;
}

/** The cleanup functions of a blocked LOCK.WATCH or LOCK.TICKET. */
interface PollResources {
  readonly db: number;
  readonly unsubscribe: (() => void) | null;
  cancelTimer: (() => void) | null;
}

export class BlockedTable<W extends Wait = Wait> {
  readonly #scheduler: Scheduler;
  readonly #waits = new Map<number, W>();
  readonly #deadlines = new Heap<Wait>((a, b) =>
    a.deadlineTick === b.deadlineTick ? a.number < b.number : a.deadlineTick < b.deadlineTick,
  );
  readonly #polls = new Map<BlockedRequest, PollResources>();
  readonly #pollsByDatabase = new Map<number, number>();

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /**
   * The blocked lock requests and pops, by request number, in the order in which they were added or last
   * requeued.
   */
  get waits(): ReadonlyMap<number, W> {
    return this.#waits;
  }

  get pollCount(): number {
    return this.#polls.size;
  }

  get acceptsWait(): boolean {
    return this.#waits.size < LOCK_REQUESTS_MAX;
  }

  acceptsPoll(db: number): boolean {
    const held = isTenantDatabase(db) ? (this.#pollsByDatabase.get(db) ?? 0) : 0;
    return isWithinShare(held, LOCK_WATCHERS_MAX - this.#polls.size);
  }

  /** Adds a lock request or pop. If it has a deadline, its `expire` method must remove it from the table. */
  addWait(wait: W, hasDeadline: boolean): void {
    this.#waits.set(wait.number, wait);
    if (hasDeadline) this.#deadlines.push(wait);
  }

  moveToEnd(wait: W): void {
    if (this.#waits.delete(wait.number)) this.#waits.set(wait.number, wait);
  }

  removeWait(wait: W): void {
    this.#waits.delete(wait.number);
    if (wait.heapIndex !== NOT_IN_HEAP) this.#deadlines.remove(wait);
  }

  /** Adds a blocked LOCK.WATCH or LOCK.TICKET. `unsubscribe` is called when it is removed. */
  addPoll(poll: BlockedRequest, db: number, unsubscribe: (() => void) | null): void {
    this.#polls.set(poll, { db, unsubscribe, cancelTimer: null });
    this.#countPoll(db, 1);
  }

  /** Sets the deadline of a LOCK.WATCH or LOCK.TICKET, or removes the deadline if it is null. */
  setDeadline(poll: BlockedRequest, afterMs: Millis | null): void {
    const resources = this.#polls.get(poll);
    if (resources === undefined) return;
    resources.cancelTimer?.();
    resources.cancelTimer =
      afterMs === null ? null : this.#scheduler.after(afterMs, () => poll.expire());
  }

  /** Removes a LOCK.WATCH or LOCK.TICKET and replies to its client. Calling this again has no effect. */
  endPoll(poll: BlockedRequest, reply: Reply): void {
    this.setDeadline(poll, null);
    const resources = this.#polls.get(poll);
    resources?.unsubscribe?.();
    if (resources !== undefined) this.#countPoll(resources.db, -1);
    this.#polls.delete(poll);
    poll.replyToClient(reply);
  }

  /** Expires the waits whose deadline is `tick` or earlier. */
  expireWaits(tick: number): void {
    for (let wait = this.#deadlines.peek(); wait !== null; wait = this.#deadlines.peek()) {
      if (wait.deadlineTick > tick) return;
      wait.expire();
    }
  }

  /** Starts to end all requests, because the node is shutting down. */
  stop(): void {
    for (const request of [...this.#polls.keys(), ...this.#waits.values()]) request.stop();
  }

  /** The last step of a shutdown: tells the clients that still wait to retry on another node. */
  dismissWaits(): void {
    for (const wait of [...this.#waits.values()]) wait.dismiss();
  }

  #countPoll(db: number, change: number): void {
    this.#pollsByDatabase.set(db, (this.#pollsByDatabase.get(db) ?? 0) + change);
  }
}
