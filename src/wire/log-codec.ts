/**
 * Encodes and decodes the acceptor's log records. This is a stored format, which must stay readable forever.
 *
 * Each commit writes one *commit record*, which holds the newly accepted values of all groups:
 *
 * ```
 * commit  = version:u8 (1)  sequence:varint  count:varint  check:u32  record × count
 * record  = check:u32  group:varint  index:varint  ballot:varint  length:varint  value
 * promise = version:u8 (1)  group:varint  ballot:varint  check:u32
 * ```
 *
 * Each `check` is a CRC-32C. In a commit header or promise it covers the preceding bytes, and in a record the
 * following bytes. The sequence number reveals a missing or misplaced commit.
 */
import type { ByteWriter } from "../base/encoding/bytes.ts";
import { ByteReader } from "../base/encoding/bytes.ts";
import { crc32c } from "../base/encoding/crc32c.ts";
import type { AcceptedRecord, PromiseRecord } from "../base/ports.ts";

/** The format version of commit records and promises that this release writes and reads. */
export const LOG_VERSION = 1;

/** The minimum size of a record: its checksum and four varints. */
const LEAST_RECORD_BYTES = 8;

const CHECK_BYTES = 4;

/** The decoded log records of one commit. */
export interface CommitRecord {
  readonly sequence: number;
  /** The values are views into the bytes that were decoded. */
  readonly records: readonly AcceptedRecord[];
}

/**
 * Appends the log records of one commit to the writer, copying each value once. All numbers must be integers from 0 to
 * 2^53 - 1.
 */
export function writeCommitRecord(
  writer: ByteWriter,
  sequence: number,
  records: readonly AcceptedRecord[],
): void {
  const head = writer.length;
  writer.u8(LOG_VERSION);
  writer.varint(sequence);
  writer.varint(records.length);
  writer.check(head);
  for (const { group, index, ballot, value } of records) {
    const start = writer.length;
    writer.u32(0);
    writer.varint(group);
    writer.varint(index);
    writer.varint(ballot);
    writer.varint(value.length);
    writer.bytes(value);
    writer.putU32(start, writer.checksum(start + CHECK_BYTES));
  }
}

/** Decodes the log records of one commit. Returns an error message for invalid input. */
export function decodeCommitRecord(bytes: Uint8Array): CommitRecord | string {
  const reader = new ByteReader(bytes);
  const version = reader.u8();
  if (reader.failed()) return "the value is empty";
  if (version !== LOG_VERSION) {
    return `the value has format ${version}, this version of Paxlock reads ${LOG_VERSION}`;
  }
  const sequence = reader.varint();
  const count = reader.varint();
  const headEnd = reader.position;
  const check = reader.u32();
  if (reader.failed()) return "the head is cut off";
  if (check !== crc32c(bytes, 0, headEnd)) return "the head's checksum does not match";
  const records: AcceptedRecord[] = [];
  if (count * LEAST_RECORD_BYTES > reader.remaining) return `${count} records do not fit`;
  for (let position = 0; position < count; position++) {
    const recordCheck = reader.u32();
    const start = reader.position;
    const group = reader.varint();
    const index = reader.varint();
    const ballot = reader.varint();
    const value = reader.bytes(reader.varint());
    const place = `record ${position + 1} of ${count}`;
    if (reader.failed()) return `${place} is cut off or malformed`;
    if (recordCheck !== crc32c(bytes, start, reader.position)) {
      return `the checksum of ${place} (group ${group}, log index ${index}) does not match`;
    }
    records.push({ group, index, ballot, value });
  }
  if (!reader.finished()) return `${reader.remaining} bytes are left after the last record`;
  return { sequence, records };
}

/** Appends a promise to the writer. */
export function writePromise(writer: ByteWriter, promise: PromiseRecord): void {
  const start = writer.length;
  writer.u8(LOG_VERSION);
  writer.varint(promise.group);
  writer.varint(promise.ballot);
  writer.check(start);
}

/** Decodes a promise. Returns an error message for invalid input. */
export function decodePromise(bytes: Uint8Array): PromiseRecord | string {
  const reader = new ByteReader(bytes);
  const version = reader.u8();
  if (reader.failed()) return "the promise is empty";
  if (version !== LOG_VERSION) {
    return `the promise has format ${version}, this version of Paxlock reads ${LOG_VERSION}`;
  }
  const group = reader.varint();
  const ballot = reader.varint();
  const end = reader.position;
  const check = reader.u32();
  if (!reader.finished()) return "the promise is cut off or too long";
  if (check !== crc32c(bytes, 0, end)) return "the promise's checksum does not match";
  return { group, ballot };
}
