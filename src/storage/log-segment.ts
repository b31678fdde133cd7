/**
 * The format of a log segment: a file that is preallocated with zeros and then written sequentially.
 *
 * ```
 * segment = magic "PAXLOG\r\n"  version:u32 (1)  number:ordered  check:u32  zeros up to 32 bytes  frame …
 * frame   = 0xd7:u8  length:u32  check:u32  body (length bytes)  0xa5:u8
 * body    = length:u32 commit  (length:u32 promise) …                      see `wire/log-codec.ts`
 * ```
 *
 * One frame holds one commit: a *commit record* (the accepted records, possibly none) and any new promises. Sequence
 * numbers increase by one per frame, across segments. The first frame of a segment repeats all current
 * promises, so old segments are never needed for their promises.
 *
 * The frame header's checksum covers the segment number, position and length, and is seeded with the
 * directory's incarnation, so client data cannot be mistaken for a frame. Commit records and promises have their own
 * checksums.
 *
 * **Torn writes and corruption.** A commit starts only after the previous one is durable, so only the last
 * frame can be incomplete. Disks write 512-byte sectors atomically, the file initially contains zeros, and a
 * frame starts and ends with non-zero bytes. An incomplete frame therefore has zeros in place of a whole
 * sector or of its end. Any other invalid frame is corrupt, and so is an invalid frame that is followed by
 * more data.
 *
 * If a disk returns zeros for an acknowledged last frame, the segment alone cannot reveal the loss. The `log`
 * row (`format.ts`) detects such a loss, but only up to the last checkpoint, segment switch or clean
 * shutdown.
 */
import { ByteReader, ByteWriter } from "../base/encoding/bytes.ts";
import { crc32c } from "../base/encoding/crc32c.ts";
import type { AcceptedRecord, PromiseRecord } from "../base/ports.ts";
import {
  decodePromise,
  decodeCommitRecord,
  writePromise,
  writeCommitRecord,
} from "../wire/log-codec.ts";

/** The size of the segment header, which precedes the first frame. */
export const SEGMENT_HEAD_BYTES = 32;

const MAGIC = Uint8Array.from("PAXLOG\r\n", (letter) => letter.charCodeAt(0));
const SEGMENT_VERSION = 1;
const FRAME_HEAD_BYTES = 9;
const FRAME_END_BYTES = 1;
const BEGIN_MARK = 0xd7;
const END_MARK = 0xa5;
const SECTOR_BYTES = 512;

const SEGMENT_NAME = /^log-(\d{10})\.plx$/;

export function segmentName(number: number): string {
  return `log-${String(number).padStart(10, "0")}.plx`;
}

/** Returns the segment number in a file name, or null if the file is not a segment. */
export function segmentNumber(name: string): number | null {
  const digits = SEGMENT_NAME.exec(name)?.[1];
  return digits === undefined ? null : Number(digits);
}

/** Derives the seed of the frame checksums from the directory's incarnation. */
export function frameSeed(incarnation: string): number {
  return crc32c(Uint8Array.from(incarnation, (letter) => letter.charCodeAt(0)));
}

/** Appends a segment header to an empty writer. */
export function writeSegmentHead(writer: ByteWriter, number: number): void {
  const start = writer.length;
  writer.bytes(MAGIC);
  writer.u32(SEGMENT_VERSION);
  writer.ordered(number);
  writer.check(start);
  while (writer.length < start + SEGMENT_HEAD_BYTES) writer.u8(0);
}

/** The location of a frame, which its header checksum covers. */
export interface Place {
  readonly seed: number;
  readonly segment: number;
  readonly position: number;
}

export interface FrameContent {
  readonly sequence: number;
  readonly records: readonly AcceptedRecord[];
  readonly promises: readonly PromiseRecord[];
}

export function writeFrame(writer: ByteWriter, place: Place, content: FrameContent): void {
  const start = writer.length;
  writer.u8(BEGIN_MARK);
  writer.u32(0);
  writer.u32(0);
  const commit = beginPart(writer);
  writeCommitRecord(writer, content.sequence, content.records);
  endPart(writer, commit);
  for (const promise of content.promises) {
    const part = beginPart(writer);
    writePromise(writer, promise);
    endPart(writer, part);
  }
  const length = writer.length - start - FRAME_HEAD_BYTES;
  writer.putU32(start + 1, length);
  writer.putU32(start + 5, headCheck(place, length));
  writer.u8(END_MARK);
}

function beginPart(writer: ByteWriter): number {
  writer.u32(0);
  return writer.length;
}

function endPart(writer: ByteWriter, start: number): void {
  writer.putU32(start - 4, writer.length - start);
}

const checkedHead = new ByteWriter(32);

function headCheck({ seed, segment, position }: Place, length: number): number {
  checkedHead.reset();
  checkedHead.ordered(segment);
  checkedHead.u32(position);
  checkedHead.u32(length);
  return crc32c(checkedHead.buffer(), 0, checkedHead.length, seed);
}

/** Result of {@link readSegment}; the frames themselves go to `visit`. */
export interface ReadSegment {
  /** The offset of the next frame, or 0 if the segment has no valid header. */
  readonly position: number;
  /** The offset of the last frame. It is 0 for a segment's first frame, and `position` if there is no frame. */
  readonly lastWrite: number;
  /** The sequence number that the next frame must have. */
  readonly nextSequence: number;
  /** Describes the bytes from `position` to the end of the segment. */
  readonly rest: { readonly kind: "zeros" } | Remainder;
}

/** Non-zero bytes after the last valid frame. */
interface Remainder {
  readonly kind: "unfinished" | "damaged";
  readonly reason: string;
}

/** Bytes to read, and the seed, segment number and sequence that they must match. */
export interface SegmentSource {
  readonly bytes: Uint8Array;
  readonly seed: number;
  readonly segment: number;
  /** Sequence that the first frame must have. */
  readonly sequence: number;
}

/** Calls `visit` with the frames of a segment, in order; the values are views into its bytes. */
export function readSegment(
  source: SegmentSource,
  visit: (frame: FrameContent) => void,
): ReadSegment {
  const { bytes, seed, segment } = source;
  let nextSequence = source.sequence;
  let position = hasSegmentHead(bytes, segment) ? SEGMENT_HEAD_BYTES : 0;
  let lastWrite = position;
  let reason = "the segment header is damaged";
  const frameEnd = (at: number): number | null =>
    frameEndAt(bytes, { seed, segment, position: at });
  while (position > 0) {
    const next = frameEnd(position);
    if (next === null) {
      reason = "the header of a write batch is damaged";
      break;
    }
    const frame = decodeFrame(bytes, position, next);
    if (typeof frame === "string") {
      reason = frame;
      break;
    }
    if (frame.sequence !== nextSequence) {
      reason = `expected write batch ${nextSequence}, but found batch ${frame.sequence}`;
      return { position, lastWrite, nextSequence, rest: { kind: "damaged", reason } };
    }
    visit(frame);
    nextSequence = frame.sequence + 1;
    lastWrite = position === SEGMENT_HEAD_BYTES ? 0 : position;
    position = next;
  }
  const end = endOfBytes(bytes);
  if (end <= position) return { position, lastWrite, nextSequence, rest: { kind: "zeros" } };
  const headEnd = position + (position === 0 ? SEGMENT_HEAD_BYTES : FRAME_HEAD_BYTES);
  const kind = isUnfinished(bytes, { position, headEnd, frameEnd }, end) ? "unfinished" : "damaged";
  return { position, lastWrite, nextSequence, rest: { kind, reason } };
}

/**
 * Verifies the frame at the start of `bytes`, which were read from `place`. Returns the frame's size, or the reason why it
 * is damaged. A size above `bytes.length` means that the caller must read at least that much, and try again.
 */
export function verifyFrame(bytes: Uint8Array, place: Place): number | string {
  if (bytes.length < FRAME_HEAD_BYTES) return FRAME_HEAD_BYTES;
  const end = frameEndAt(bytes, place, 0);
  if (end === null) return "the header of a write batch is damaged";
  const frame = end > bytes.length ? null : decodeFrame(bytes, 0, end);
  return typeof frame === "string" ? frame : end;
}

export function hasSegmentHead(bytes: Uint8Array, segment: number): boolean {
  const expected = new ByteWriter(SEGMENT_HEAD_BYTES);
  writeSegmentHead(expected, segment);
  if (bytes.length < SEGMENT_HEAD_BYTES) return false;
  return expected.written().every((byte, at) => bytes[at] === byte);
}

/** Returns the end offset that a frame's header states, or null if there is no valid header. */
function frameEndAt(bytes: Uint8Array, place: Place, position = place.position): number | null {
  if (bytes[position] !== BEGIN_MARK) return null;
  const reader = new ByteReader(bytes.subarray(position + 1, position + FRAME_HEAD_BYTES));
  const length = reader.u32();
  const check = reader.u32();
  if (!reader.finished() || check !== headCheck(place, length)) return null;
  return position + FRAME_HEAD_BYTES + length + FRAME_END_BYTES;
}

function decodeFrame(bytes: Uint8Array, position: number, end: number): FrameContent | string {
  if (end > bytes.length) return "a write batch is truncated";
  if (bytes[end - FRAME_END_BYTES] !== END_MARK) return "the end of a write batch is damaged";
  const reader = new ByteReader(bytes.subarray(position + FRAME_HEAD_BYTES, end - FRAME_END_BYTES));
  const commit = decodeCommitRecord(reader.bytes(reader.u32()));
  if (typeof commit === "string") return commit;
  const promises: PromiseRecord[] = [];
  while (reader.remaining > 0) {
    const promise = decodePromise(reader.bytes(reader.u32()));
    if (typeof promise === "string") return promise;
    promises.push(promise);
  }
  if (reader.failed()) return "a part of a write batch is truncated";
  return { sequence: commit.sequence, records: commit.records, promises };
}

/** The location of an expected frame, in a buffer that starts at a sector boundary. */
export interface DueFrame {
  readonly position: number;
  /** The end offset of the expected header. */
  readonly headEnd: number;
  /** Returns the end offset of the frame at `position`, or null if there is no valid header. */
  readonly frameEnd: (position: number) => number | null;
}

/** True if an invalid frame is a torn write, and not corruption. All bytes from `end` on must be zeros. */
export function isUnfinished(bytes: Uint8Array, place: DueFrame, end: number): boolean {
  const { position, headEnd } = place;
  const frameEnd = place.frameEnd(position);
  if (frameEnd !== null) {
    return end <= frameEnd && (end < frameEnd || lacksSector(bytes, position, frameEnd));
  }
  if (end < headEnd) return true;
  if (!lacksSector(bytes, position, headEnd)) return false;
  for (let at = position + 1; at < end; at++) if (place.frameEnd(at) !== null) return false;
  return true;
}

/** True if the range is all zeros within at least one sector. Bytes past the end of the file count as zeros. */
function lacksSector(bytes: Uint8Array, start: number, end: number): boolean {
  for (let from = start; from < end;) {
    const to = Math.min(end, from - (from % SECTOR_BYTES) + SECTOR_BYTES);
    if (areZeros(bytes, from, to)) return true;
    from = to;
  }
  return false;
}

function areZeros(bytes: Uint8Array, start: number, end: number): boolean {
  for (let at = start; at < end; at++) if ((bytes[at] ?? 0) !== 0) return false;
  return true;
}

/** Returns the offset just after the last non-zero byte. */
export function endOfBytes(bytes: Uint8Array): number {
  let end = bytes.length;
  // A new segment ends with megabytes of zeros, so scan eight bytes at a time.
  const aligned = bytes.byteOffset % 8 === 0;
  if (aligned) {
    const words = new BigUint64Array(bytes.buffer, bytes.byteOffset, Math.floor(end / 8));
    if (areZeros(bytes, words.length * 8, end)) {
      let word = words.length;
      while (word > 0 && words[word - 1] === 0n) word--;
      end = word * 8;
    }
  }
  while (end > 0 && bytes[end - 1] === 0) end--;
  return end;
}
