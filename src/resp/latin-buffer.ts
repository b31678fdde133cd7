/**
 * Type declarations for Node's `latin1Slice` and `latin1Write` buffer methods.
 *
 * These methods are faster than `toString("latin1")` and `write(…, "latin1")`, which look up the encoding on
 * every call. They have existed since Node 6, but `@types/node` omits them.
 */

export interface LatinBuffer extends Buffer {
  /** The bytes `[start, end)` as a string of one character per byte. */
  latin1Slice(start: number, end: number): string;
  /** Writes the low byte of each character and returns the number of bytes written. */
  latin1Write(text: string, offset: number, length: number): number;
}

const { latin1Slice } = Buffer.prototype as LatinBuffer;

/** Like `latin1` in `base/encoding/bytes.ts`, but faster. */
export function nativeLatin1(bytes: Uint8Array, start: number, end: number): string {
  return latin1Slice.call(bytes, start, end);
}

/** For `useTextCopier` in `base/encoding/bytes.ts`. */
export function copyLatin1(text: string, target: Uint8Array, start: number): void {
  Buffer.from(target.buffer, target.byteOffset, target.length).write(text, start, "latin1");
}
