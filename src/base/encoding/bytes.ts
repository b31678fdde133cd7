/**
 * The primitive encodings used by all binary formats.
 *
 * | primitive | encoding |
 * |---|---|
 * | u8, u32, f64, i64 | fixed size, little endian |
 * | ordered | an integer from 0 to 2^53 - 1 in 8 big-endian bytes, so that byte order equals numeric order |
 * | varint | an integer from 0 to 2^53 - 1; 7 bits per byte, low bits first; the high bit means "more follows" |
 * | number | any finite number: a varint of twice the value for integers from 0 to below 2^52, otherwise the byte 1 and an f64 |
 * | text | varint length, then one byte per character (latin-1) |
 * | bytes | raw bytes; the caller stores the length |
 *
 * {@link ByteWriter} reuses one growing buffer for all values. {@link ByteReader} never throws: after
 * truncated or malformed input, it sets {@link ByteReader.failed} and returns zeros. The caller must check
 * that flag at the end.
 */
import { assert } from "../assert.ts";
import { crc32cOfView } from "./crc32c.ts";

const INITIAL_BYTES = 1024;

/** A larger buffer is released on reset, so that one huge value does not use memory forever. */
const MOST_KEPT_BYTES = 4 * 1024 * 1024;

/** Integers below this limit use the short `number` encoding, because they remain exact when doubled. */
const SHORT_NUMBER_LIMIT = 2 ** 52;

/** Ranges up to this length are copied byte by byte. */
const SHORT_RANGE = 32;

/** Node copies a longer text many times faster than a loop does. */
const SHORT_TEXT = 1024;

type TextCopier = (text: string, target: Uint8Array, start: number) => void;

let copyText: TextCopier | null = null;

/** Gives all writers a faster way to copy long texts. It must write the low byte of each character. */
export function useTextCopier(copier: TextCopier): void {
  copyText = copier;
}

/** The first byte of the long `number` encoding. It is odd, whereas the short encoding starts with an even byte. */
const LONG_NUMBER = 1;

/** Allocates a writer's buffers. The storage uses this to share its buffers with another thread. */
export type Allocate = (bytes: number) => Uint8Array;

/** A growing buffer to write into; see the table above for the formats. */
export class ByteWriter {
  readonly #allocate: Allocate;
  readonly #keptResets: number;
  /** The consecutive resets at which a very large buffer was mostly unused. */
  #wastefulResets = 0;
  #bytes: Uint8Array;
  #view: DataView;
  #length = 0;

  /**
   * `allocate` must return a whole new buffer on each call, not a view into a larger one. With `keptResets`, a very
   * large buffer is kept until it has been mostly unused at that many consecutive resets.
   */
  constructor(initialBytes = INITIAL_BYTES, allocate: Allocate = plainBytes, keptResets = 0) {
    this.#allocate = allocate;
    this.#keptResets = keptResets;
    this.#bytes = allocate(initialBytes);
    this.#view = new DataView(this.#bytes.buffer);
  }

  /** Bytes written since the last {@link reset}. */
  get length(): number {
    return this.#length;
  }

  /** Discards the written bytes. Keeps the buffer unless it has grown very large. */
  reset(): void {
    const used = this.#length;
    this.#length = 0;
    if (this.#bytes.length <= MOST_KEPT_BYTES) return;
    this.#wastefulResets = 4 * used < this.#bytes.length ? this.#wastefulResets + 1 : 0;
    if (this.#wastefulResets < this.#keptResets) return;
    this.#wastefulResets = 0;
    this.#bytes = this.#allocate(INITIAL_BYTES);
    this.#view = new DataView(this.#bytes.buffer);
  }

  /**
   * Makes room for `count` more bytes. This may replace the buffer, which invalidates earlier results of
   * {@link written}.
   */
  reserve(count: number): void {
    // Keep this method short, so that V8 inlines it.
    if (this.#length + count > this.#bytes.length) this.#grow(this.#length + count);
  }

  #grow(needed: number): void {
    const grown = this.#allocate(Math.max(needed, this.#bytes.length * 2));
    grown.set(this.#bytes.subarray(0, this.#length));
    this.#bytes = grown;
    this.#view = new DataView(grown.buffer);
  }

  u8(value: number): void {
    this.reserve(1);
    this.#bytes[this.#length++] = value;
  }

  u32(value: number): void {
    this.reserve(4);
    this.#view.setUint32(this.#length, value, true);
    this.#length += 4;
  }

  f64(value: number): void {
    this.reserve(8);
    this.#view.setFloat64(this.#length, value, true);
    this.#length += 8;
  }

  /** A signed 64-bit integer; the caller guarantees the range. */
  i64(value: bigint): void {
    assert(BigInt.asIntN(64, value) === value, "i64 takes a signed 64-bit integer");
    this.reserve(8);
    this.#view.setBigInt64(this.#length, value, true);
    this.#length += 8;
  }

  /**
   * Writes an integer from 0 to 2^53 - 1. Like {@link number} and {@link text}, it returns its argument,
   * which `wire/row-bytes.ts` relies on.
   */
  varint(value: number): number {
    if ((value & 0x3fffffff) !== value)
      assert(Number.isSafeInteger(value) && value >= 0, "varint takes a whole number");
    this.reserve(8);
    const bytes = this.#bytes;
    let position = this.#length;
    let rest = value;
    while (rest >= 0x80000000) {
      bytes[position++] = (rest & 0x7f) | 0x80;
      rest = Math.floor(rest / 128);
    }
    while (rest >= 0x80) {
      bytes[position++] = (rest & 0x7f) | 0x80;
      rest >>>= 7;
    }
    bytes[position++] = rest;
    this.#length = position;
    return value;
  }

  /** Writes an integer from 0 to 2^53 - 1 as eight bytes that sort in numeric order. */
  ordered(value: number): void {
    assert(Number.isSafeInteger(value) && value >= 0, "ordered takes a whole number");
    this.reserve(8);
    this.#view.setUint32(this.#length, Math.floor(value / 0x100000000));
    this.#view.setUint32(this.#length + 4, value >>> 0);
    this.#length += 8;
  }

  /** Writes any finite number. Non-negative integers have a shorter encoding. */
  number(value: number): number {
    if (value >= 0 && value < SHORT_NUMBER_LIMIT && Math.floor(value) === value) {
      this.varint(value * 2);
      return value;
    }
    assert(Number.isFinite(value), "number takes a finite number");
    this.u8(LONG_NUMBER);
    this.f64(value);
    return value;
  }

  /** A string of one character per byte. */
  text(value: string): string {
    const length = value.length;
    this.varint(length);
    this.reserve(length);
    if (length > SHORT_TEXT && copyText !== null) return this.#longText(value, copyText);
    // V8 has many kinds of strings. After more than four, it would look up `value.charCodeAt` for each character.
    const { charCodeAt } = String.prototype;
    const view = this.#view;
    const start = this.#length;
    let seen = 0;
    let index = 0;
    for (; index + 3 < length; index += 4) {
      const first = charCodeAt.call(value, index);
      const second = charCodeAt.call(value, index + 1);
      const third = charCodeAt.call(value, index + 2);
      const fourth = charCodeAt.call(value, index + 3);
      seen |= first | second | third | fourth;
      view.setInt32(start + index, first | (second << 8) | (third << 16) | (fourth << 24), true);
    }
    for (; index < length; index++) {
      const code = charCodeAt.call(value, index);
      seen |= code;
      view.setUint8(start + index, code);
    }
    assert(seen <= 0xff, "text takes one character per byte");
    this.#length = start + length;
    return value;
  }

  #longText(value: string, copy: TextCopier): string {
    assert(!/[\u0100-\uffff]/.test(value), "text takes one character per byte");
    copy(value, this.#bytes, this.#length);
    this.#length += value.length;
    return value;
  }

  /** Appends raw bytes, without a length prefix. */
  bytes(value: Uint8Array): void {
    this.reserve(value.length);
    this.#bytes.set(value, this.#length);
    this.#length += value.length;
  }

  /** Appends part of `value`. Short ranges are copied in a loop, which is cheaper than creating a view. */
  range(value: Uint8Array, start: number, end: number): void {
    if (end - start > SHORT_RANGE) {
      this.bytes(value.subarray(start, end));
      return;
    }
    this.reserve(end - start);
    const bytes = this.#bytes;
    let position = this.#length;
    for (let at = start; at < end; at++) bytes[position++] = value[at] as number;
    this.#length = position;
  }

  /** Returns the CRC-32C of the bytes written since position `start`. */
  checksum(start: number): number {
    return crc32cOfView(this.#view, start, this.#length);
  }

  /** Appends the {@link checksum} of the bytes written since position `start`, as a u32. */
  check(start: number): void {
    this.u32(this.checksum(start));
  }

  /** Truncates the output to `length` bytes. */
  cut(length: number): void {
    assert(length <= this.#length, "cut stays within what was written");
    this.#length = length;
  }

  /** Overwrites four bytes at `position`, for a checksum that is known only afterwards. */
  putU32(position: number, value: number): void {
    assert(position + 4 <= this.#length, "putU32 stays within what was written");
    this.#view.setUint32(position, value, true);
  }

  /** Bytes written so far, without a copy: valid until the next write or {@link reset}. */
  written(): Uint8Array {
    return this.#bytes.subarray(0, this.#length);
  }

  /** Returns the underlying buffer, for access to part of the output. Bytes from {@link length} on are stale. */
  buffer(): Uint8Array {
    return this.#bytes;
  }

  /** Returns a copy of the written bytes in a new buffer. */
  take(): Uint8Array {
    return this.#bytes.slice(0, this.#length);
  }
}

function plainBytes(bytes: number): Uint8Array {
  return new Uint8Array(bytes);
}

/** Reads what a {@link ByteWriter} wrote. Check {@link failed} (or {@link finished}) at the end. */
export class ByteReader {
  readonly #latin1: typeof latin1;
  #bytes: Uint8Array;
  #lazyView: DataView | null = null;
  #position = 0;
  #end: number;
  #failed = false;
  /** The last result of {@link repeatedText} and its position, indexed by the low bits of its length. */
  #recent: ({ readonly start: number; readonly text: string } | undefined)[] | null = null;

  /** `toText` lets the caller supply a faster implementation of {@link latin1}. */
  constructor(bytes: Uint8Array, toText: typeof latin1 = latin1) {
    this.#latin1 = toText;
    this.#bytes = bytes;
    this.#end = bytes.length;
  }

  /** Creating a view is expensive, and many inputs need none. */
  #view(): DataView {
    const bytes = this.#bytes;
    return (this.#lazyView ??= new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength));
  }

  /** True if a read has found truncated or malformed input. */
  failed(): boolean {
    return this.#failed;
  }

  /** True if the whole input has been read without an error. */
  finished(): boolean {
    return !this.#failed && this.#position === this.#end;
  }

  get position(): number {
    return this.#position;
  }

  get remaining(): number {
    return this.#end - this.#position;
  }

  /** Marks the input as malformed. Callers use this when their own validation fails. */
  fail(): void {
    this.#failed = true;
    this.#position = this.#end;
  }

  u8(): number {
    if (this.#position >= this.#end) {
      this.fail();
      return 0;
    }
    return this.#bytes[this.#position++] as number;
  }

  u32(): number {
    if (!this.#has(4)) return 0;
    const value = this.#view().getUint32(this.#position, true);
    this.#position += 4;
    return value;
  }

  /** Reads a finite number. NaN and infinities mark the reader as failed, because they are never written. */
  f64(): number {
    if (!this.#has(8)) return 0;
    const value = this.#view().getFloat64(this.#position, true);
    this.#position += 8;
    if (Number.isFinite(value)) return value;
    this.fail();
    return 0;
  }

  i64(): bigint {
    if (!this.#has(8)) return 0n;
    const value = this.#view().getBigInt64(this.#position, true);
    this.#position += 8;
    return value;
  }

  /** Reads an integer up to 2^53 - 1. A larger value or an overlong encoding marks the reader as failed. */
  varint(): number {
    const byte = this.#position < this.#end ? (this.#bytes[this.#position] as number) : 0x80;
    if (byte >= 0x80) return this.#longVarint();
    this.#position += 1;
    return byte;
  }

  #longVarint(): number {
    let value = 0;
    let scale = 1;
    for (let count = 0; count < 8 && this.#position < this.#end; count++) {
      const byte = this.#bytes[this.#position++] as number;
      value += (byte & 0x7f) * scale;
      if (byte < 0x80) {
        if (value <= Number.MAX_SAFE_INTEGER && (byte !== 0 || count === 0)) return value;
        break;
      }
      scale *= 128;
    }
    this.fail();
    return 0;
  }

  ordered(): number {
    if (!this.#has(8)) return 0;
    const high = this.#view().getUint32(this.#position);
    const low = this.#view().getUint32(this.#position + 4);
    this.#position += 8;
    const value = high * 0x100000000 + low;
    if (Number.isSafeInteger(value)) return value;
    this.fail();
    return 0;
  }

  number(): number {
    const doubled = this.varint();
    // Bit operations keep the low bits of any safe integer. For a large one, `%` would call into the C library.
    if ((doubled & 1) === 0) return doubled / 2;
    if (doubled === LONG_NUMBER) return this.f64();
    this.fail();
    return 0;
  }

  text(): string {
    const length = this.varint();
    const start = this.#position;
    if (length > this.#end - start) this.fail();
    if (length === 0 || this.#failed) return "";
    this.#position = start + length;
    return this.#latin1(this.#bytes, start, start + length);
  }

  /**
   * Like {@link text}, for a value that tends to recur in one input, such as a script's SHA-1. Reusing the earlier
   * string saves creating and hashing a new one.
   */
  repeatedText(): string {
    const length = this.varint();
    if (length === 0 || !this.#has(length)) return "";
    const start = this.#position;
    this.#position = start + length;
    const recent = (this.#recent ??= new Array<undefined>(RECENT_TEXTS));
    const known = recent[length % RECENT_TEXTS];
    if (known?.text.length === length && this.#isSame(known.start, start, length))
      return known.text;
    const text = this.#latin1(this.#bytes, start, start + length);
    recent[length % RECENT_TEXTS] = { start, text };
    return text;
  }

  #isSame(first: number, second: number, length: number): boolean {
    const view = this.#view();
    let at = 0;
    for (; at + 4 <= length; at += 4) {
      if (view.getInt32(first + at, true) !== view.getInt32(second + at, true)) return false;
    }
    for (; at < length; at += 1) {
      if (view.getUint8(first + at) !== view.getUint8(second + at)) return false;
    }
    return true;
  }

  /** The next `length` bytes as a view into the input, without a copy. */
  bytes(length: number): Uint8Array {
    if (!this.#has(length)) return EMPTY;
    const start = this.#position;
    this.#position = start + length;
    return this.#bytes.subarray(start, start + length);
  }

  /**
   * Reads the length of a list whose items take at least `leastBytes` each. Fails if that many items cannot
   * fit in the remaining input, so that a corrupt length cannot cause a huge allocation.
   */
  count(leastBytes: number): number {
    const count = this.varint();
    if (count * leastBytes <= this.remaining) return count;
    this.fail();
    return 0;
  }

  #has(count: number): boolean {
    if (count <= this.#end - this.#position) return true;
    this.fail();
    return false;
  }
}

const RECENT_TEXTS = 16;

const EMPTY = new Uint8Array(0);

/** Decodes the bytes from `start` up to but not including `end` as a string with one character per byte. */
export function latin1(bytes: Uint8Array, start: number, end: number): string {
  let text = "";
  for (let position = start; position < end; position += PIECE) {
    // `apply` is faster with a plain array than with a view of the bytes.
    const codes = new Array<number>(Math.min(end - position, PIECE));
    for (let at = 0; at < codes.length; at += 1) codes[at] = bytes[position + at] as number;
    text += String.fromCharCode.apply(null, codes);
  }
  return text;
}

/** Characters per `String.fromCharCode` call, well below the engine's limit on the number of arguments. */
const PIECE = 4096;

/** Truncates text like `%.*s` in C: after `bytesMax` bytes or at the first NUL byte. */
export function cText(text: string, bytesMax = Infinity): string {
  const zero = text.indexOf("\0");
  return text.slice(0, zero >= 0 ? Math.min(zero, bytesMax) : bytesMax);
}

export function sameBytes(left: Uint8Array, right: Uint8Array): boolean {
  if (left === right) return true;
  if (left.length !== right.length) return false;
  for (let index = 0; index < left.length; index += 1) {
    if (left[index] !== right[index]) return false;
  }
  return true;
}
