/** Manages the tickets that are granted or finished. A pending ticket is a waiter instead. */
import { assert, present } from "../../../base/assert.ts";
import type { Millis } from "../../../base/ids.ts";
import {
  LOCK_TICKET_KEPT_MS,
  LOCK_TICKET_OVERHEAD_BYTES,
  LOCK_TICKETS_KEPT_MAX,
} from "../../../base/limits.ts";
import { SortedList } from "../../../base/collections/sorted-list.ts";
import { BucketIndex } from "../../moves/bucket-index.ts";
import type { TicketFields, TicketState } from "../lock-records.ts";
import type { KeyspacePort } from "../keyspace-port.ts";
import type { LockLedger } from "../lock-ledger.ts";
import { endsBefore, Ticket } from "../lock-records.ts";

export class TicketTable {
  readonly #ledger: LockLedger;
  readonly #host: KeyspacePort;
  /** The tickets by number. Do not rely on the iteration order, which can differ between replicas. */
  readonly byNumber = new Map<number, Ticket>();
  readonly bySlot = new BucketIndex(
    () => this.byNumber.values(),
    ({ key }: Ticket) => [key],
  );
  /** The finished tickets, oldest first. */
  readonly #ended = new SortedList<Ticket>(endsBefore);

  constructor(ledger: LockLedger, host: KeyspacePort) {
    this.#ledger = ledger;
    this.#host = host;
  }

  /** Adds a ticket. For a granted ticket, `deadlineMs` is the time by which it must be claimed. */
  add(fields: TicketFields, deadlineMs: Millis): Ticket {
    const ticket = new Ticket(this.#ledger.nextRowId(), fields);
    this.#insert(ticket, deadlineMs);
    this.#ledger.markDirty(ticket);
    return ticket;
  }

  /** Adds a finished ticket, which is kept for a while so that its client can read the outcome. */
  addEnded(fields: TicketFields): void {
    this.add(fields, this.#host.nowMs + LOCK_TICKET_KEPT_MS);
  }

  #insert(ticket: Ticket, deadlineMs: Millis): void {
    ticket.deadlineMs = deadlineMs;
    this.byNumber.set(ticket.ticket, ticket);
    this.bySlot.add(ticket);
    this.#ledger.heap.push(ticket);
    this.#ledger.addBytes(ticketBytes(ticket));
    if (ticket.state !== "granted") this.#ended.insert(ticket);
  }

  /** Finishes a granted ticket, because its grant was claimed or released. */
  end(ticket: Ticket, state: TicketState): void {
    assert(ticket.state === "granted", "a ticket ends once");
    const { deadlineMs } = ticket;
    ticket.state = state;
    ticket.version += 1;
    this.#ledger.setDeadline(ticket, this.#host.nowMs + LOCK_TICKET_KEPT_MS);
    this.#ended.insert(ticket);
    this.#ledger.markDirty(ticket);
    this.#ledger.undoable(() => {
      this.#ended.remove(ticket);
      ticket.state = "granted";
      this.#ledger.setDeadline(ticket, deadlineMs);
    });
  }

  forget(ticket: Ticket): void {
    this.byNumber.delete(ticket.ticket);
    this.bySlot.remove(ticket);
    this.#ledger.heap.remove(ticket);
    this.#ledger.addBytes(-ticketBytes(ticket));
    if (ticket.state !== "granted") this.#ended.remove(ticket);
    this.#ledger.removeRow(ticket);
  }

  restore(ticket: Ticket, deadlineMs: Millis): boolean {
    if (this.byNumber.has(ticket.ticket)) return false;
    this.#insert(ticket, deadlineMs);
    return true;
  }

  /** Drops the oldest finished tickets if there are too many. */
  evictOldest(): void {
    while (this.#ended.size > LOCK_TICKETS_KEPT_MAX) {
      this.forget(present(this.#ended.first(), "the list is not empty"));
    }
  }
}

function ticketBytes({ key, owner }: Ticket): number {
  return LOCK_TICKET_OVERHEAD_BYTES + key.length + owner.length;
}
