/**
 * Maps keys to hash slots, using the same algorithm as Redis Cluster.
 *
 * The slot is the CRC16 (XMODEM) of the key, modulo 16384. If the key contains a non-empty `{tag}`, only the
 * tag is hashed, so keys with the same tag share a slot. In a new cluster, each Paxos group owns one
 * contiguous range of slots; `cluster/README.md` describes how slots move later.
 */
import type { GroupId, HashSlot } from "../ids.ts";

/** How many hash slots there are; a power of two. */
export const HASH_SLOTS = 16384;

const CRC16_TABLE = makeTable();

function makeTable(): Uint16Array {
  const table = new Uint16Array(256);
  for (let byte = 0; byte < 256; byte += 1) {
    let crc = byte << 8;
    for (let bit = 0; bit < 8; bit += 1) crc = crc & 0x8000 ? (crc << 1) ^ 0x1021 : crc << 1;
    table[byte] = crc;
  }
  return table;
}

/** CRC16 of the bytes `from` up to but not including `to` of a string with one character per byte. */
function crc16(text: string, from: number, to: number): number {
  let crc = 0;
  for (let index = from; index < to; index += 1) {
    const entry = CRC16_TABLE[((crc >>> 8) ^ text.charCodeAt(index)) & 0xff] ?? 0;
    crc = ((crc << 8) & 0xffff) ^ entry;
  }
  return crc;
}

/** Caches the last result, because one operation hashes the same key up to five times. */
const last = { key: "", slot: 0 };

export function hashSlot(key: string): HashSlot {
  if (key !== last.key) {
    last.key = key;
    last.slot = computeSlot(key);
  }
  return last.slot;
}

function computeSlot(key: string): HashSlot {
  const open = key.indexOf("{");
  if (open >= 0) {
    const close = key.indexOf("}", open + 1);
    // If the first tag is empty, the whole key is hashed, even if another tag follows.
    if (close > open + 1) return crc16(key, open + 1, close) & (HASH_SLOTS - 1);
  }
  return crc16(key, 0, key.length) & (HASH_SLOTS - 1);
}

/** Returns the initial owner of a slot. Slots are divided into `groups` consecutive ranges of nearly equal size. */
export function groupOfHashSlot(slot: HashSlot, groups: number): GroupId {
  return Math.floor((slot * groups) / HASH_SLOTS);
}

/** Returns the group that owns a key in a new cluster. */
export function groupOfKey(key: string, groups: number): GroupId {
  return groups === 1 ? 0 : groupOfHashSlot(hashSlot(key), groups);
}

/** Returns the first and last slot, inclusive, that a group owns in a new cluster. */
export function slotsOfGroup(group: GroupId, groups: number): readonly [HashSlot, HashSlot] {
  const first = Math.ceil((group * HASH_SLOTS) / groups);
  const last = Math.ceil(((group + 1) * HASH_SLOTS) / groups) - 1;
  return [first, last];
}

/** The hash slots from `first` through `last`. */
export interface SlotRange {
  readonly first: HashSlot;
  readonly last: HashSlot;
}

/** True when a key or channel hashes to a slot in one of the ranges. */
export function isInRanges(name: string, ranges: readonly SlotRange[]): boolean {
  const slot = hashSlot(name);
  return ranges.some(({ first, last }) => slot >= first && slot <= last);
}

/** True when a key or channel hashes to a slot of `range`. */
export function isInRange(name: string, { first, last }: SlotRange): boolean {
  const slot = hashSlot(name);
  return slot >= first && slot <= last;
}
