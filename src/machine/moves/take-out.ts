/**
 * Removes key slots from a group and returns their rows, for transfer to another group. No hold or wait ends, so no
 * client is notified.
 */
import type { KeySlot } from "../../base/slots/key-slots.ts";
import { KeySlots } from "../../base/slots/key-slots.ts";
import { PACKET_BYTES, PACKET_BYTES_MAX, PACKET_ROWS, PACKET_ROWS_MAX } from "../../base/limits.ts";
import { FEATURES } from "../feature-level.ts";
import { Item, toItemRow } from "../keyspace/item.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type {
  Holder,
  Lock,
  SequenceRecord,
  Session,
  Ticket,
  Waiter,
} from "../locks/lock-records.ts";
import { toRecordRow } from "../locks/lock-rows.ts";
import { ticketId } from "../locks/tickets/ticket-id.ts";
import { movedReceiptBytes, packetBytesOf } from "../receipts/moved-receipts.ts";
import type { PacketRow } from "./packet.ts";
import { encodePacketRows } from "./packet.ts";
import type { Contents } from "./slot-contents.ts";
import { holdersOf, SlotContents } from "./slot-contents.ts";

export interface ExportedSlots {
  /** The slots that were exported: the requested slots that fit in one batch, plus any that must move with them. */
  readonly slots: KeySlots;
  /** Slots that stay in the group because they hold too much data to move. */
  readonly tooLarge: KeySlots;
  /** The encoded rows. One string can contain several rows. */
  readonly rows: readonly string[];
}

/** The most string keys that are encoded in one call. The call itself costs more than encoding one key. */
const ROWS_ENCODED_TOGETHER = 64;

/** Only keys up to this size, including the value, wait for others. This bounds the work beyond a full batch. */
const SMALL_ROW_BYTES = 1_024;

type MovedRecord = Item | Lock | Holder | Waiter | Ticket | Session | SequenceRecord;

/**
 * Exports as many of the `wanted` slots as fit in one batch, lowest first. The group must own all of them. With `keeps`,
 * the rows are only copied. A slot whose undelivered elements do not fit in a batch stays until a later call.
 */
export function exportSlots(
  keyspace: Keyspace,
  wanted: KeySlots,
  { keeps } = { keeps: false },
): ExportedSlots {
  const builder = new PacketBuilder(keyspace);
  const movesElements = !keeps && keyspace.level >= FEATURES.keptElements;
  const found = new SlotContents(keyspace, movesElements ? keyspace.receipts.withElements : []);
  const linked = new Set<KeySlot>();
  const tooLarge = new Set<KeySlot>();
  const postponed = new Set<KeySlot>();
  const slotsBy = { added: linked, "too large": tooLarge, postponed };
  let end = Infinity;
  for (const slot of found.slotsInUse(wanted)) {
    if (linked.has(slot)) continue;
    const unit = found.unitOf(slot);
    const outcome = builder.add(unit.contents);
    if (outcome === "added" && !keeps) builder.evictPlainKeys(unit.contents);
    if (outcome === "full") end = slot;
    else for (const one of unit.slots) slotsBy[outcome].add(one);
    // Also stop after an oversized slot, because examining it has used up the time for this step.
    if (outcome === "too large" || builder.isFull) end = Math.min(end, slot + 1);
    if (end !== Infinity) break;
  }
  if (!keeps) builder.evict();
  const reached = end === Infinity ? wanted : wanted.intersection(new KeySlots([0, end]));
  const stay = KeySlots.of(tooLarge);
  const slots = reached.union(KeySlots.of(linked)).without(stay).without(KeySlots.of(postponed));
  return { slots, tooLarge: stay, rows: builder.rows };
}

class PacketBuilder {
  readonly rows: string[] = [];
  readonly #keyspace: Keyspace;
  readonly #contents: Contents[] = [];
  readonly #sessions = new Set<Session>();
  #count = 0;
  /** The size of the rows, without the commas between them. */
  #bytes = 0;

  constructor(keyspace: Keyspace) {
    this.#keyspace = keyspace;
  }

  get isFull(): boolean {
    return this.#count >= PACKET_ROWS || this.#bytes >= PACKET_BYTES;
  }

  /** Adds the records of some slots to the batch. An unusually large set must be the batch's only content. */
  add(contents: Contents): "added" | "full" | "too large" | "postponed" {
    const isFirst = this.#count === 0;
    const rowsMax = isFirst ? PACKET_ROWS_MAX : PACKET_ROWS;
    const bytesMax = isFirst ? PACKET_BYTES_MAX : PACKET_BYTES;
    const noRoom = isFirst ? "too large" : "full";
    let least = contents.items.length;
    for (const { queue } of contents.locks) least = Math.max(least, queue?.size ?? 0);
    if (least > rowsMax) return noRoom;
    const { records, sessions } = this.#recordsOf(contents);
    if (records.length > rowsMax) return noRoom;
    const rows: string[] = [];
    let bytes = 0;
    let pending: PacketRow[] = [];
    for (let at = 0; at < records.length; at += 1) {
      const row = this.#rowOf(records[at] as MovedRecord);
      pending.push(row);
      if (row.kind === "waiter" || row.kind === "element-waiter")
        bytes += movedReceiptBytes(this.#keyspace, row);
      // Other rows can be very large, so the size is checked after each of them.
      const isSmall = row.kind === "string" && row.key.length + row.value.length <= SMALL_ROW_BYTES;
      const mayWait = isSmall && pending.length < ROWS_ENCODED_TOGETHER;
      if (mayWait && at < records.length - 1) continue;
      const text = encodePacketRows(pending);
      rows.push(text);
      bytes += text.length - (pending.length - 1);
      pending = [];
      if (bytes > bytesMax) return noRoom;
    }
    for (const receipt of contents.popped) {
      bytes += packetBytesOf(receipt);
      if (bytes > bytesMax) return isFirst ? "postponed" : "full";
    }
    for (const row of rows) this.rows.push(row);
    for (const session of sessions) this.#sessions.add(session);
    this.#count += records.length + contents.popped.length;
    this.#bytes += bytes;
    this.#contents.push(contents);
    return "added";
  }

  /**
   * Returns the records in order of row id, which is the same on all replicas. Sessions are copied rather than moved,
   * because keys that stay may also refer to them.
   */
  #recordsOf({ items, locks, elementWaiters, tickets, sequences }: Contents): {
    readonly records: readonly MovedRecord[];
    readonly sessions: ReadonlySet<Session>;
  } {
    const records = new Set<MovedRecord>([...tickets, ...sequences, ...elementWaiters]);
    const sessions = new Set<Session>();
    const belongsTo = (session: Session | null): void => {
      if (session !== null && !this.#sessions.has(session)) sessions.add(session);
    };
    for (const waiter of elementWaiters) belongsTo(waiter.belongsTo);
    for (const lock of locks) {
      if (lock.row !== 0) records.add(lock);
      for (const holder of holdersOf(lock)) {
        records.add(holder);
        belongsTo(holder.boundTo);
      }
      for (const waiter of lock.queue ?? []) {
        records.add(waiter);
        belongsTo(waiter.belongsTo);
      }
    }
    for (const session of sessions)
      for (const one of [session, ...session.others]) records.add(one);
    return { records: [...items, ...records].sort((a, b) => a.row - b.row), sessions };
  }

  /** Converts ticket numbers to ids, so that clients can keep using their tickets. */
  #rowOf(record: MovedRecord): PacketRow {
    if (record instanceof Item) return toItemRow(record);
    const { group } = this.#keyspace.ownership;
    const row = toRecordRow(record) as PacketRow;
    if ("ticket" in row) return { ...row, ticket: ticketId(group, row.ticket) };
    if (row.kind !== "waiter" || !row.async) return row;
    return { ...row, kind: "moved-waiter", ticket: ticketId(group, row.row) };
  }

  /**
   * Removes the keys without a lock record from the group and from `items`. No other record refers to them, so they can
   * be removed while they are still in the CPU cache.
   */
  evictPlainKeys({ items }: Contents): void {
    for (const item of items.splice(0)) {
      if (item.lock === null) this.#keyspace.evict(item);
      else items.push(item);
    }
  }

  /** Removes the remaining added records from the group. */
  evict(): void {
    const keyspace = this.#keyspace;
    const { locks } = keyspace;
    for (const { items, locks: ofKeys, elementWaiters, tickets, sequences } of this.#contents) {
      for (const record of sequences) locks.sequences.forget(record);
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
