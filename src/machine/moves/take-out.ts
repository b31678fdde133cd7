/** Takes key slots out of a group, as the rows of a packet. Nobody is told: no lock ends, and no wait. */
import type { KeySlot } from "../../base/key-slots.ts";
import { KeySlots } from "../../base/key-slots.ts";
import { PACKET_BYTES, PACKET_BYTES_MAX, PACKET_ROWS, PACKET_ROWS_MAX } from "../../base/limits.ts";
import { Item, toItemRow } from "../keyspace/item.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { Holder, Lock, Session, Ticket, Waiter } from "../locks/lock-records.ts";
import { toRecordRow } from "../locks/lock-rows.ts";
import { ticketId } from "../locks/ticket-id.ts";
import type { PacketRow } from "./packet.ts";
import { encodePacketRow } from "./packet.ts";
import type { Contents } from "./slot-contents.ts";
import { holdersOf, SlotContents } from "./slot-contents.ts";

export interface ExportedSlots {
  /** The slots that were asked for, as far as one packet goes, and the slots linked to them. */
  readonly slots: KeySlots;
  /** Slots that stay, since no packet has room for them. */
  readonly tooLarge: KeySlots;
  readonly rows: readonly string[];
}

type MovedRecord = Item | Lock | Holder | Waiter | Ticket | Session;

/** Takes out the first of the `wanted` slots, all of which the group owns. */
export function exportSlots(keyspace: Keyspace, wanted: KeySlots): ExportedSlots {
  const builder = new PacketBuilder(keyspace);
  const found = new SlotContents(keyspace);
  const linked = new Set<KeySlot>();
  const tooLarge = new Set<KeySlot>();
  let end = Infinity;
  for (const slot of found.slotsInUse(wanted)) {
    if (linked.has(slot)) continue;
    const unit = found.unitOf(slot);
    const outcome = builder.add(unit.contents);
    if (outcome === "full") end = slot;
    else for (const one of unit.slots) (outcome === "added" ? linked : tooLarge).add(one);
    // A search that has found nothing to move has taken its time, too.
    if (outcome === "too large" || builder.isFull) end = Math.min(end, slot + 1);
    if (end !== Infinity) break;
  }
  builder.evict();
  const reached = end === Infinity ? wanted : wanted.intersection(new KeySlots([0, end]));
  const stay = KeySlots.of(tooLarge);
  const slots = reached.union(KeySlots.of(linked)).without(stay);
  return { slots, tooLarge: stay, rows: builder.rows };
}

/** A packet as it is filled. */
class PacketBuilder {
  readonly rows: string[] = [];
  readonly #keyspace: Keyspace;
  readonly #contents: Contents[] = [];
  readonly #sessions = new Set<Session>();
  #bytes = 0;

  constructor(keyspace: Keyspace) {
    this.#keyspace = keyspace;
  }

  get isFull(): boolean {
    return this.rows.length >= PACKET_ROWS || this.#bytes >= PACKET_BYTES;
  }

  /** Contents that are more than a packet should have go in one of their own, if any has room for them. */
  add(contents: Contents): "added" | "full" | "too large" {
    const isFirst = this.rows.length === 0;
    const rowsMax = isFirst ? PACKET_ROWS_MAX : PACKET_ROWS;
    const bytesMax = isFirst ? PACKET_BYTES_MAX : PACKET_BYTES;
    const noRoom = isFirst ? "too large" : "full";
    let least = contents.items.length;
    for (const { queue } of contents.locks) least = Math.max(least, queue?.size ?? 0);
    if (least > rowsMax) return noRoom;
    const { things, sessions } = this.#recordsOf(contents);
    if (things.length > rowsMax) return noRoom;
    const rows: string[] = [];
    let bytes = 0;
    for (const record of things) {
      const row = encodePacketRow(this.#rowOf(record));
      rows.push(row);
      bytes += row.length;
      if (bytes > bytesMax) return noRoom;
    }
    for (const row of rows) this.rows.push(row);
    for (const session of sessions) this.#sessions.add(session);
    this.#bytes += bytes;
    this.#contents.push(contents);
    return "added";
  }

  /** In order of row id, which all replicas agree on. A session is copied: other keys may have to do with it. */
  #recordsOf({ items, locks, elementWaiters, tickets }: Contents): {
    readonly things: readonly MovedRecord[];
    readonly sessions: ReadonlySet<Session>;
  } {
    const things = new Set<MovedRecord>([...items, ...tickets, ...elementWaiters]);
    const sessions = new Set<Session>();
    const belongsTo = (session: Session | null): void => {
      if (session !== null && !this.#sessions.has(session)) sessions.add(session);
    };
    for (const waiter of elementWaiters) belongsTo(waiter.belongsTo);
    for (const lock of locks) {
      if (lock.row !== 0) things.add(lock);
      for (const holder of holdersOf(lock)) {
        things.add(holder);
        belongsTo(holder.boundTo);
      }
      for (const waiter of lock.queue ?? []) {
        things.add(waiter);
        belongsTo(waiter.belongsTo);
      }
    }
    for (const session of sessions) for (const one of [session, ...session.others]) things.add(one);
    return { things: [...things].sort((a, b) => a.row - b.row), sessions };
  }

  /** A ticket keeps the name that its client knows. */
  #rowOf(record: MovedRecord): PacketRow {
    if (record instanceof Item) return toItemRow(record);
    const { group } = this.#keyspace.ownership;
    const row = toRecordRow(record) as PacketRow;
    if ("ticket" in row) return { ...row, ticket: ticketId(group, row.ticket) };
    if (row.kind !== "waiter" || !row.async) return row;
    return { ...row, kind: "moved-waiter", ticket: ticketId(group, row.row) };
  }

  /** Takes all that was added out of the group. */
  evict(): void {
    const keyspace = this.#keyspace;
    const { locks } = keyspace;
    for (const { items, locks: ofKeys, elementWaiters, tickets } of this.#contents) {
      for (const waiter of elementWaiters) locks.leave(waiter);
      for (const lock of ofKeys) for (const waiter of [...(lock.queue ?? [])]) locks.leave(waiter);
      for (const ticket of tickets) locks.tickets.forget(ticket);
      for (const lock of ofKeys) {
        for (const holder of holdersOf(lock)) locks.holders.detach(holder);
        locks.evict(lock);
      }
      for (const item of items) keyspace.evict(item);
    }
  }
}
