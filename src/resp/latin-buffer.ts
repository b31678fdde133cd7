/**
 * Type declarations for Node's `latin1Slice` and `latin1Write` buffer methods.
 *
 * These methods are faster than `toString("latin1")` and `write(…, "latin1")`, which look up the encoding on
 * every call. They have existed since Node 6, but `@types/node` omits them.
 */
import { assert } from "../base/assert.ts";
import { type ByteWriter, latin1 } from "../base/bytes.ts";

export interface LatinBuffer extends Buffer {
  /** The bytes `[start, end)` as a string of one character per byte. */
  latin1Slice(start: number, end: number): string;
  /** Writes the low byte of each character and returns the number of bytes written. */
  latin1Write(text: string, offset: number, length: number): number;
}

const { latin1Slice } = Buffer.prototype as LatinBuffer;

/** Up to this length, JavaScript is faster than calling `latin1Slice`. */
const SHORT_BYTES_MAX = 40;

/** Like {@link latin1}, but faster for long strings. */
export function nativeLatin1(bytes: Uint8Array, start: number, end: number): string {
  if (end - start <= SHORT_BYTES_MAX) return latin1(bytes, start, end);
  return latin1Slice.call(bytes, start, end);
}

/** Like {@link ByteWriter.text}, but many times faster for long strings. */
export function writeLongText(writer: ByteWriter, text: string): void {
  assert(!/[\u0100-\uffff]/.test(text), "text takes one character per byte");
  writer.varint(text.length);
  writer.bytes(Buffer.from(text, "latin1"));
}
