/**
 * Carries receipts and horizons with the slots that move to another group [S1].
 *
 * Receipts are copied, because a command may also have keys in slots that stay. The source's copy expires as usual. The
 * record of a named wait can change, so it is never in two groups: it follows its first key [S9].
 *
 * A packet is JSON that every later release must be able to read.
 */
import type { Millis } from "../../base/ids.ts";
import { RECEIPTS_MOVED_BYTES_MAX } from "../../base/limits.ts";
import type { KeySlots } from "../../base/slots/key-slots.ts";
import type { Reply } from "../../base/reply.ts";
import { FEATURES } from "../feature-level.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { MovedReceipt, MovedReceipts } from "../moves/packet.ts";
import { decodeError } from "../replies/result-encoding.ts";
import { FENCE } from "./fences.ts";
import { someSlot } from "./key-marks.ts";
import type { ReceiptContents } from "./receipt.ts";
import { hasWaiter, holdsElement, largeReplyBytes } from "./receipt.ts";
import { firstAfter } from "./receipt-table.ts";
import type { Copy } from "./wait-record.ts";

/**
 * Returns the newest receipts of `slots` that fit in `roomBytes`, with horizons that cover all others. Returns undefined
 * if there is nothing to move. The receipts of waiters and of undelivered elements always move, so the caller must
 * leave room for them: see {@link movedReceiptBytes} and {@link packetBytesOf}.
 */
export function exportReceipts(
  { receipts: table, level }: Keyspace,
  slots: KeySlots,
  roomBytes: number,
): MovedReceipts | undefined {
  const all: ReceiptContents[] = [];
  const isMoving = (slot: number): boolean => slots.has(slot);
  table.all.visitAfter(0, (receipt) => {
    if (receipt.marks === "" || someSlot(receipt.marks, isMoving)) all.push(receipt);
    return true;
  });
  if (all.length === 0 && table.horizons.isEmpty) return undefined;
  for (const [at, receipt] of all.entries()) {
    if (receipt.wait === undefined) continue;
    const withoutWait = { ...receipt, reply: undefined, wait: undefined };
    if (isMoving(receipt.wait.slot)) table.put(withoutWait);
    else all[at] = withoutWait;
  }
  const isKept = (receipt: ReceiptContents): boolean =>
    level >= FEATURES.keptElements && holdsElement(receipt);
  const mustMove = (receipt: ReceiptContents): boolean => hasWaiter(receipt) || isKept(receipt);
  const found = all.filter((receipt) => !mustMove(receipt));
  const receipts = all.filter(mustMove).map(toMoved);
  const keptBytes = all.filter(isKept).reduce((sum, receipt) => sum + packetBytesOf(receipt), 0);
  // Elements and large replies displace no receipts, because a higher horizon would reject other commands.
  const bytesMax = Math.min(roomBytes, RECEIPTS_MOVED_BYTES_MAX + keptBytes);
  let bytes = receipts.reduce((sum, moved) => sum + jsonBytes(moved), 0);
  const large = new Map<number, ReceiptContents>();
  for (let newest = found.at(-1); newest !== undefined; newest = found.at(-1)) {
    const isLarge = largeReplyBytes(newest) > 0;
    const moved = toMoved(isLarge ? { ...newest, reply: undefined } : newest);
    bytes += jsonBytes(moved);
    if (bytes > bytesMax) break;
    if (isLarge) large.set(receipts.length, newest);
    receipts.push(moved);
    found.pop();
  }
  for (const [at, receipt] of large) {
    const moved = toMoved(receipt);
    bytes += jsonBytes(moved);
    if (bytes > roomBytes) break;
    receipts[at] = moved;
  }
  const horizons = table.horizons.of(slots);
  const users = new Map(horizons.users);
  for (const { user, stamp } of found) users.set(user, Math.max(stamp, users.get(user) ?? stamp));
  return { horizons: { ...horizons, users: [...users] }, receipts: receipts.reverse() };
}

/** Returns the room that a packet needs for the receipt of a waiter. */
export function movedReceiptBytes({ receipts }: Keyspace, waiter: Copy): number {
  const receipt = receipts.ofCopy(waiter);
  return receipt === undefined ? 0 : packetBytesOf(receipt);
}

export function packetBytesOf(receipt: ReceiptContents): number {
  return jsonBytes(toMoved(receipt));
}

function jsonBytes(moved: MovedReceipt): number {
  return JSON.stringify(moved).length + 1;
}

/** `shiftMs` converts the source's group time to that of this group. */
export function importReceipts(keyspace: Keyspace, moved: MovedReceipts, shiftMs: Millis): void {
  const { receipts: table, limits } = keyspace;
  table.horizons.merge(moved.horizons);
  for (const [user, stream, offset, stamp, kinds, marks, ranMs, text, wait] of moved.receipts) {
    const reply = typeof text === "string" ? decodeReply(text) : undefined;
    const receipt = { user, stream, offset, stamp, kinds, marks, ranMs: ranMs + shiftMs, reply };
    if (wait !== undefined) {
      const endsMs = wait.endsMs === 0 ? 0 : Math.max(1, wait.endsMs + shiftMs);
      table.put({ ...receipt, wait: { ...wait, deadlineMs: wait.deadlineMs + shiftMs, endsMs } });
      continue;
    }
    const known = table.ofStream(receipt);
    const parts = known.slice(firstAfter(known, offset - 1), firstAfter(known, offset));
    // The slots may have been here before.
    const same = parts.find((part) => part.marks === marks);
    if (same === undefined) table.add(receipt);
    // Each packet has a shift of its own, and the keys of this one must not appear older than the fence [S12].
    else if (same.kinds === FENCE && receipt.ranMs < same.ranMs)
      table.replace(same, { ...same, ranMs: receipt.ranMs });
  }
  table.limit(limits.entryBytesMax);
}

function toMoved(receipt: ReceiptContents): MovedReceipt {
  const { user, stream, offset, stamp, kinds, marks, ranMs, reply, wait } = receipt;
  const head = [user, stream, offset, stamp, kinds, marks, ranMs] as const;
  const text = reply === undefined ? null : encodeReply(reply);
  if (wait !== undefined) return [...head, text, wait];
  return text === null ? head : [...head, text];
}

/** JSON has no big integers, infinities or negative zero, so these numbers become strings. */
function encodeReply(reply: Reply): string {
  return JSON.stringify(toJson(reply));
}

function toJson(reply: Reply): unknown {
  if (typeof reply === "bigint") return { kind: "bigint", text: `${reply}` };
  if (typeof reply !== "object" || reply === null) return reply;
  if (!("kind" in reply)) return reply.map(toJson);
  const { kind } = reply;
  switch (kind) {
    case "status":
    case "error":
      return { kind, text: reply.text };
    case "double":
      return { kind, text: Object.is(reply.value, -0) ? "-0" : `${reply.value}` };
    case "set":
    case "push":
      return { kind, items: reply.items.map(toJson) };
    case "map":
      return { kind, entries: reply.entries.map(toJson), pairs: reply.pairs };
    case "boolean":
      return { kind, value: reply.value };
    case "verbatim":
      return { kind, format: reply.format, text: reply.text };
    case "nil-array":
      return { kind };
  }
}

function decodeReply(json: string): Reply {
  return JSON.parse(json, (_, value: unknown) => {
    const { kind, text = "" } = (value ?? {}) as { kind?: string; text?: string };
    if (kind === "bigint") return BigInt(text);
    if (kind === "double") return { kind, value: Number(text) };
    return kind === "error" ? decodeError(text) : value;
  }) as Reply;
}
