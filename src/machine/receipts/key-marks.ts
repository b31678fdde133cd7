/**
 * *Key marks* are a short description of the keys of an operation. A receipt stores them instead of the keys.
 *
 *     marks = (slot:3 bytes  hash:3 bytes) × count, in ascending order
 *
 * The slot decides where a receipt moves. The hash tells keys of one slot apart, and 0 matches every key of the slot. A
 * collision can only cause a needless rejection. Checkpoints contain marks, so this format never changes.
 */
import type { KeySlot } from "../../base/slots/key-slots.ts";
import { keySlot } from "../../base/slots/key-slots.ts";

/** A latin1 string. It is empty for an operation without keys. */
export type KeyMarks = string;

export const MARK_BYTES = 6;

const HASHES = 2 ** 24;
const ANY_KEY = 0;

/** An operation with more keys gets one mark per slot, which limits the size of its receipt. */
const HASHED_KEYS_MAX = 64;

/** Encodes results of {@link markOfKey} and {@link markOfSlot}. */
export function encodeMarks(marks: readonly number[]): KeyMarks {
  if (marks.length === 1) return encodeMark(marks[0] as number);
  const kept = marks.length > HASHED_KEYS_MAX ? marks.map((one) => one - (one % HASHES)) : marks;
  return [...new Set(kept)]
    .sort((a, b) => a - b)
    .map(encodeMark)
    .join("");
}

/** True if `isIncluded` accepts the slot of any mark. */
export function someSlot(marks: KeyMarks, isIncluded: (slot: KeySlot) => boolean): boolean {
  for (let at = 0; at < marks.length; at += MARK_BYTES) {
    if (isIncluded(read24(marks, at))) return true;
  }
  return false;
}

export function slotsOfMarks(marks: KeyMarks): Set<KeySlot> {
  const slots = new Set<KeySlot>();
  for (let at = 0; at < marks.length; at += MARK_BYTES) slots.add(read24(marks, at));
  return slots;
}

/** True if two operations may have a key in common. It compares every pair of marks. */
export function mayShareKey(left: KeyMarks, right: KeyMarks): boolean {
  for (let own = 0; own < left.length; own += MARK_BYTES) {
    const slot = read24(left, own);
    const hash = read24(left, own + 3);
    for (let other = 0; other < right.length; other += MARK_BYTES) {
      if (read24(right, other) !== slot) continue;
      const otherHash = read24(right, other + 3);
      if (hash === otherHash || hash === ANY_KEY || otherHash === ANY_KEY) return true;
    }
  }
  return false;
}

/** The hash is FNV-1a, starting with the database. */
export function markOfKey(db: number, key: string): number {
  let hash = Math.imul(0x811c9dc5 ^ db, 0x01000193);
  for (let at = 0; at < key.length; at += 1) {
    hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193);
  }
  return keySlot(db, key) * HASHES + ((hash ^ (hash >>> 24)) & (HASHES - 1));
}

export function markOfSlot(slot: KeySlot): number {
  return slot * HASHES + ANY_KEY;
}

export function encodeMark(mark: number): KeyMarks {
  const slot = slotOfMark(mark);
  const hash = mark & (HASHES - 1);
  return String.fromCharCode(
    slot >> 16,
    (slot >> 8) & 0xff,
    slot & 0xff,
    hash >> 16,
    (hash >> 8) & 0xff,
    hash & 0xff,
  );
}

/** The inverse of {@link encodeMark}, for any number of marks. */
export function decodeMarks(marks: string): number[] {
  const decoded: number[] = [];
  for (let at = 0; at < marks.length; at += MARK_BYTES)
    decoded.push(read24(marks, at) * HASHES + read24(marks, at + 3));
  return decoded;
}

export function slotOfMark(mark: number): KeySlot {
  return Math.floor(mark / HASHES);
}

function read24(marks: KeyMarks, at: number): number {
  return (marks.charCodeAt(at) << 16) | (marks.charCodeAt(at + 1) << 8) | marks.charCodeAt(at + 2);
}
