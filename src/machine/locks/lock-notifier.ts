/** Notifications about locks for a replica's node: events, answers to requests that waited, changed keys. */
import type { Millis, Slot } from "../../base/ids.ts";
import type { Reply } from "../../base/reply.ts";
import type { Item } from "../keyspace/item.ts";
import type { LockChangeListener, LockEvent, LockEventKind, LockOutcome } from "./lock-event.ts";
import type { Holder, Waiter } from "./lock-records.ts";
import { formatToken } from "./format-token.ts";

export class LockNotifier {
  /** The slot of the running entry. */
  slot: Slot = 0;
  /** True when somebody here wants to know; not part of the replicated state. */
  wantsEvents = false;
  onChanged: LockChangeListener | null = null;
  #events: LockEvent[] = [];
  #outcomes: LockOutcome[] = [];

  get eventCount(): number {
    return this.#events.length;
  }

  /** Forgets the events after the first `count`. */
  cutEvents(count: number): void {
    this.#events.length = Math.min(count, this.#events.length);
  }

  /** The grants among the events after the first `count` are those of a request that waited so long. */
  noteWait(count: number, waitedMs: Millis): void {
    for (let index = count; index < this.#events.length; index += 1) {
      const event = this.#events[index];
      if (event?.kind === "acquired") event.waitedMs = waitedMs;
    }
  }

  takeEvents(): readonly LockEvent[] {
    const taken = this.#events;
    if (taken.length > 0) this.#events = [];
    return taken;
  }

  takeOutcomes(): readonly LockOutcome[] {
    const taken = this.#outcomes;
    if (taken.length > 0) this.#outcomes = [];
    return taken;
  }

  /** Tells of a key without a lock, or of a holder or waiter of one. */
  tell(
    kind: LockEventKind,
    { db, key }: { readonly db: number; readonly key: string },
    who: Pick<LockEvent, "owner" | "token" | "session">,
    more: { readonly reason?: string; readonly position?: number } = {},
  ): void {
    const { owner, token, session } = who;
    const { reason = "", position = 0 } = more;
    this.#events.push({ kind, slot: this.slot, db, key, owner, token, position, session, reason });
  }

  /** Tells of the holder of an item. */
  notifyOfItem(kind: LockEventKind, item: Item, session: string, reason = ""): void {
    if (this.onChanged !== null) this.onChanged(item.db, item.key);
    if (!this.wantsEvents || item.content !== null) return;
    const token = formatToken(item.tokenEpoch, item.tokenCounter);
    this.tell(kind, item, { owner: item.value, token, session }, { reason });
  }

  notifyOfHolder(kind: LockEventKind, holder: Holder, reason = ""): void {
    const { lock } = holder;
    if (lock.exclusiveHolder === holder && lock.item !== null) {
      this.notifyOfItem(kind, lock.item, holder.session, reason);
      return;
    }
    if (this.onChanged !== null) this.onChanged(lock.db, lock.key);
    if (!this.wantsEvents) return;
    const token = formatToken(holder.tokenEpoch, holder.tokenCounter);
    this.tell(kind, lock, { owner: holder.owner, token, session: holder.session }, { reason });
  }

  /** Answers a request that waited; `endsMs` is the end of an element's key, 0 for none. */
  recordOutcome(waiter: Waiter, reply: Reply, endsMs: Millis = 0): void {
    const { session, node, boot, request, async } = waiter;
    const ticket = async ? waiter.ticket : 0;
    const elsewhere = waiter.belongsTo?.isElsewhere(waiter) === true;
    // Field by field: a spread takes V8's slow way here, on every replica and for every grant.
    this.#outcomes.push({ session, node, boot, request, ticket, reply, elsewhere, endsMs });
  }
}
