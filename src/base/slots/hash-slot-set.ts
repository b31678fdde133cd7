/**
 * An immutable set of hash slots, stored as a bitmap. Set operations take the same time however fragmented the set is,
 * and its text form has at most 4 KB.
 */
import { HASH_SLOTS } from "./hash-slot.ts";
import type { HashSlot } from "../ids.ts";

const WORDS = HASH_SLOTS / 32;
const HEX_DIGITS_PER_WORD = 8;
const HEX_DIGITS = "0123456789abcdef";

/** A set with more ranges is written as a bitmap. This is part of the stored format. */
const LISTED_RANGES_MAX = 256;

export class HashSlotSet {
  static readonly EMPTY = new HashSlotSet(new Int32Array(WORDS));
  static readonly FULL = new HashSlotSet(new Int32Array(WORDS).fill(-1));

  /** The bitmap: each slot is bit `slot % 32` of word `slot / 32`. Do not modify it. */
  readonly words: Int32Array;
  readonly size: number;
  #text: string | null = null;

  private constructor(words: Int32Array) {
    this.words = words;
    let size = 0;
    for (let at = 0; at < WORDS; at += 1) {
      const word = words[at] as number;
      if (word !== 0) size += word === -1 ? 32 : countBits(word);
    }
    this.size = size;
  }

  /** `bounds` holds pairs: the first slot of a range, and the slot after its last. */
  static ofBounds(bounds: readonly number[]): HashSlotSet {
    if (bounds.length === 0) return HashSlotSet.EMPTY;
    if (bounds[0] === 0 && bounds[1] === HASH_SLOTS) return HashSlotSet.FULL;
    const words = new Int32Array(WORDS);
    for (let at = 0; at < bounds.length; at += 2) {
      const end = Math.min(bounds[at + 1] as number, HASH_SLOTS);
      for (let slot = bounds[at] as number; slot < end; slot = (slot | 31) + 1) {
        const count = Math.min(end - slot, 32 - (slot & 31));
        words[slot >> 5] = (words[slot >> 5] as number) | ((-1 >>> (32 - count)) << (slot & 31));
      }
    }
    return new HashSlotSet(words);
  }

  /** The inverse of {@link text}. */
  static parse(text: string): HashSlotSet {
    if (text.startsWith("#")) return new HashSlotSet(parseBitmap(text));
    return HashSlotSet.ofBounds(text === "" ? [] : text.split(",").flatMap(parseRange));
  }

  /** Either ranges, as in `0-99,512`, or `#` and the words in hexadecimal. Equal sets have equal texts. */
  get text(): string {
    return (this.#text ??= this.#format());
  }

  has(slot: HashSlot): boolean {
    return (((this.words[slot >> 5] as number) >>> (slot & 31)) & 1) === 1;
  }

  /** Returns the first `limit` bounds of the set's ranges, in the form that {@link ofBounds} takes. */
  bounds(limit = Infinity): number[] {
    const bounds: number[] = [];
    let carry = 0;
    for (let index = 0; index < WORDS && bounds.length < limit; index += 1) {
      const word = this.words[index] as number;
      // A bit is set for each slot that differs from the slot before it.
      for (let edges = word ^ ((word << 1) | carry); edges !== 0; edges &= edges - 1) {
        bounds.push(index * 32 + 31 - Math.clz32(edges & -edges));
      }
      carry = word >>> 31;
    }
    if (bounds.length % 2 === 1) bounds.push(HASH_SLOTS);
    return bounds.length > limit ? bounds.slice(0, limit) : bounds;
  }

  equals(other: HashSlotSet): boolean {
    return this.size === other.size && this.words.every((word, at) => word === other.words[at]);
  }

  union(other: HashSlotSet): HashSlotSet {
    if (other.size === 0 || this.size === HASH_SLOTS) return this;
    if (this.size === 0 || other.size === HASH_SLOTS) return other;
    return this.#combine(other, (mine, theirs) => mine | theirs);
  }

  intersection(other: HashSlotSet): HashSlotSet {
    if (this.size === 0 || other.size === HASH_SLOTS) return this;
    if (other.size === 0 || this.size === HASH_SLOTS) return other;
    return this.#combine(other, (mine, theirs) => mine & theirs);
  }

  without(other: HashSlotSet): HashSlotSet {
    if (this.size === 0 || other.size === 0) return this;
    if (other.size === HASH_SLOTS) return HashSlotSet.EMPTY;
    return this.#combine(other, (mine, theirs) => mine & ~theirs);
  }

  #combine(other: HashSlotSet, combine: (mine: number, theirs: number) => number): HashSlotSet {
    const words = new Int32Array(WORDS);
    for (let at = 0; at < WORDS; at += 1) {
      words[at] = combine(this.words[at] as number, other.words[at] as number);
    }
    const result = new HashSlotSet(words);
    if (result.size === 0) return HashSlotSet.EMPTY;
    // The result is a subset or a superset of this set, so the same size means the same slots.
    return result.size === this.size ? this : result;
  }

  #format(): string {
    const bounds = this.bounds(2 * LISTED_RANGES_MAX + 1);
    if (bounds.length > 2 * LISTED_RANGES_MAX) return formatBitmap(this.words);
    const ranges: string[] = [];
    for (let at = 0; at < bounds.length; at += 2) {
      ranges.push(formatRange(bounds[at] as number, bounds[at + 1] as number));
    }
    return ranges.join(",");
  }
}

/** Formats the numbers from `first` up to but not including `end`, as in `7` or `7-9`. */
export function formatRange(first: number, end: number): string {
  return end === first + 1 ? `${first}` : `${first}-${end - 1}`;
}

/** The inverse of {@link formatRange}. */
export function parseRange(text: string): [first: number, end: number] {
  const [first = NaN, last = first] = text.split("-").map(Number);
  return [first, last + 1];
}

/** Avoids `toString(16)`, which is slow enough to dominate the decoding of a fragmented group's summary. */
function formatBitmap(words: Int32Array): string {
  const codes: number[] = [];
  for (const word of words) {
    for (let shift = 28; shift >= 0; shift -= 4)
      codes.push(HEX_DIGITS.charCodeAt((word >>> shift) & 15));
  }
  return `#${String.fromCharCode(...codes)}`;
}

/** The inverse of {@link formatBitmap}. The result is arbitrary for any other text. */
function parseBitmap(text: string): Int32Array {
  const words = new Int32Array(WORDS);
  for (let digit = 0; digit < WORDS * HEX_DIGITS_PER_WORD; digit += 1) {
    const code = text.charCodeAt(1 + digit);
    // The codes of letters have bit 6 set, and their low bits count from 1.
    words[digit >> 3] = ((words[digit >> 3] as number) << 4) | ((code & 15) + 9 * (code >> 6));
  }
  return words;
}

function countBits(word: number): number {
  const pairs = word - ((word >>> 1) & 0x55555555);
  const nibbles = (pairs & 0x33333333) + ((pairs >>> 2) & 0x33333333);
  return Math.imul((nibbles + (nibbles >>> 4)) & 0x0f0f0f0f, 0x01010101) >>> 24;
}
