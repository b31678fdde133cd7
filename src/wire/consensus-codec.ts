/**
 * Encodes and decodes Paxos messages.
 *
 * ```
 * message = code:u8  the fields of its kind in the order of its interface
 * entries = count:varint  (gap:varint  ballot:varint  length:varint  value) × count
 * ```
 *
 * Log indexes and ballots are varints. `gap` is the number of log indexes skipped since the previous entry,
 * or since the start of the page. Decoded values are views into the message body, not copies.
 *
 * A heartbeat that asks for no lease has the sign bit of its time set. The sign of an acknowledgement is ignored.
 *
 * The decoder validates each message in isolation, such as the ranges of ballots and the order of entries.
 * The Paxos group checks the message against its own state.
 */
import { assert } from "../base/assert.ts";
import type { ByteReader, ByteWriter } from "../base/encoding/bytes.ts";
import type { Ballot, LogIndex } from "../base/ids.ts";
import { nodeOf, roundOf } from "../paxos/ballot.ts";
import type { NackReason, PaxosMessage } from "../paxos/messages.ts";
import type { AcceptedEntry } from "../paxos/records.ts";
import { readFlag, readWord, writeFlag, writeWord } from "../base/encoding/fields.ts";

/**
 * No real log index or ballot reaches this value. A higher one could make the receiver count beyond the safe
 * integer range and crash.
 */
const COUNTED_MAX = 2 ** 52;

/** An entry's gap, ballot and length take at least one byte each. */
const LEAST_ENTRY_BYTES = 3;

const NACK_REASONS: readonly [NackReason, ...NackReason[]] = ["ballot", "lease", "cut"];

/** The codec for one kind of message. Method syntax makes each row assignable to `AnyRow`. */
interface Row<Shape> {
  /** The first byte of the message. Never change or reuse a code. */
  readonly code: number;
  write(writer: ByteWriter, message: Shape): void;
  /** The inverse of `write`. Malformed input marks the reader as failed, and the result must then be discarded. */
  read(reader: ByteReader): Shape;
}

const ROWS: {
  readonly [Kind in PaxosMessage["kind"]]: Row<Extract<PaxosMessage, { readonly kind: Kind }>>;
} = {
  accept: {
    code: 1,
    write(writer, { ballot, index, value, chosen }) {
      writer.varint(ballot);
      writer.varint(index);
      writer.varint(value.length);
      writer.bytes(value);
      writer.varint(chosen);
    },
    read(reader) {
      return {
        kind: "accept",
        ballot: readBallot(reader),
        index: readLogIndex(reader),
        value: reader.bytes(reader.varint()),
        chosen: readCount(reader),
      };
    },
  },
  accepted: {
    code: 2,
    write(writer, { ballot, index }) {
      writer.varint(ballot);
      writer.varint(index);
    },
    read(reader) {
      return { kind: "accepted", ballot: readBallot(reader), index: readLogIndex(reader) };
    },
  },
  heartbeat: {
    code: 3,
    write(writer, { ballot, round, sentMs, chosen, noLease }) {
      assert(!hasSignBit(sentMs), "a monotonic time is not negative");
      writer.varint(ballot);
      writer.varint(round);
      writer.f64(noLease === true ? -sentMs : sentMs);
      writer.varint(chosen);
    },
    read(reader) {
      const ballot = readBallot(reader);
      const round = readCount(reader);
      const signedMs = reader.f64();
      const chosen = readCount(reader);
      return hasSignBit(signedMs)
        ? { kind: "heartbeat", ballot, round, sentMs: -signedMs, chosen, noLease: true }
        : { kind: "heartbeat", ballot, round, sentMs: signedMs, chosen };
    },
  },
  "heartbeat-ack": {
    code: 4,
    write(writer, { ballot, round, sentMs, chosen }) {
      writer.varint(ballot);
      writer.varint(round);
      writer.f64(sentMs);
      writer.varint(chosen);
    },
    read(reader) {
      return {
        kind: "heartbeat-ack",
        ballot: readBallot(reader),
        round: readCount(reader),
        sentMs: Math.abs(reader.f64()),
        chosen: readCount(reader),
      };
    },
  },
  probe: {
    code: 5,
    write(writer, { ballot }) {
      writer.varint(ballot);
    },
    read(reader) {
      return { kind: "probe", ballot: readBallot(reader) };
    },
  },
  "probe-ack": {
    code: 6,
    write(writer, { ballot, granted, promised, chosen }) {
      writer.varint(ballot);
      writeFlag(writer, granted);
      writer.varint(promised);
      writer.varint(chosen);
    },
    read(reader) {
      return {
        kind: "probe-ack",
        ballot: readBallot(reader),
        granted: readFlag(reader),
        promised: readBallotOrNone(reader),
        chosen: readCount(reader),
      };
    },
  },
  prepare: {
    code: 7,
    write(writer, { ballot, from, released }) {
      writer.varint(ballot);
      writer.varint(from);
      writer.varint(released);
    },
    read(reader) {
      return {
        kind: "prepare",
        ballot: readBallot(reader),
        from: readLogIndex(reader),
        released: readBallotOrNone(reader),
      };
    },
  },
  promise: {
    code: 8,
    write(writer, { ballot, from, entries, next }) {
      writer.varint(ballot);
      writer.varint(from);
      writeEntries(writer, from, entries);
      writer.varint(next);
    },
    read(reader) {
      const ballot = readBallot(reader);
      const from = readLogIndex(reader);
      const entries = readEntries(reader, from);
      const next = readCount(reader);
      // A page that points to itself or to an earlier page would be requested forever.
      const last = entries.at(-1)?.index ?? from - 1;
      if (next !== 0 && next <= last) reader.fail();
      return { kind: "promise", ballot, from, entries, next };
    },
  },
  nack: {
    code: 9,
    write(writer, { ballot, reason, promised, cut }) {
      writer.varint(ballot);
      writeWord(writer, NACK_REASONS, reason);
      writer.varint(promised);
      writer.varint(cut);
    },
    read(reader) {
      return {
        kind: "nack",
        ballot: readBallot(reader),
        reason: readWord(reader, NACK_REASONS),
        promised: readBallotOrNone(reader),
        cut: readCount(reader),
      };
    },
  },
  learn: {
    code: 10,
    write(writer, { from }) {
      writer.varint(from);
    },
    read(reader) {
      return { kind: "learn", from: readLogIndex(reader) };
    },
  },
  learned: {
    code: 11,
    write(writer, { from, entries, chosen, cut }) {
      writer.varint(from);
      writeEntries(writer, from, entries);
      writer.varint(chosen);
      writer.varint(cut);
    },
    read(reader) {
      const from = readLogIndex(reader);
      const entries = readEntries(reader, from);
      return { kind: "learned", from, entries, chosen: readCount(reader), cut: readCount(reader) };
    },
  },
  handover: {
    code: 12,
    write(writer, { ballot }) {
      writer.varint(ballot);
    },
    read(reader) {
      return { kind: "handover", ballot: readBallot(reader) };
    },
  },
};

/** The codec for a message of any kind. */
type AnyRow = Row<PaxosMessage>;

const ROW_OF_CODE: readonly (AnyRow | undefined)[] = rowsByCode();

/** Appends a message to the writer. */
export function writePaxosMessage(writer: ByteWriter, message: PaxosMessage): void {
  const row: AnyRow = ROWS[message.kind];
  writer.u8(row.code);
  row.write(writer, message);
}

/** Reads a message. For malformed input or an unknown code, marks the reader as failed and returns null. */
export function readPaxosMessage(reader: ByteReader): PaxosMessage | null {
  const message = ROW_OF_CODE[reader.u8()]?.read(reader);
  if (message === undefined) reader.fail();
  return message === undefined || reader.failed() ? null : message;
}

function writeEntries(writer: ByteWriter, from: LogIndex, entries: readonly AcceptedEntry[]): void {
  writer.varint(entries.length);
  let next = from;
  for (const { index, ballot, value } of entries) {
    assert(index >= next, "a page holds entries in order of log index");
    writer.varint(index - next);
    writer.varint(ballot);
    writer.varint(value.length);
    writer.bytes(value);
    next = index + 1;
  }
}

function readEntries(reader: ByteReader, from: LogIndex): AcceptedEntry[] {
  const entries: AcceptedEntry[] = [];
  let next = from;
  for (let left = reader.count(LEAST_ENTRY_BYTES); left > 0 && !reader.failed(); left--) {
    const index = next + reader.varint();
    if (index > COUNTED_MAX) reader.fail();
    entries.push({ index, ballot: readBallot(reader), value: reader.bytes(reader.varint()) });
    next = index + 1;
  }
  return entries;
}

function readCount(reader: ByteReader): number {
  const count = reader.varint();
  if (count > COUNTED_MAX) reader.fail();
  return count;
}

function readLogIndex(reader: ByteReader): LogIndex {
  const index = readCount(reader);
  if (index === 0) reader.fail();
  return index;
}

function readBallot(reader: ByteReader): Ballot {
  const ballot = readCount(reader);
  if (nodeOf(ballot) === 0 || roundOf(ballot) === 0) reader.fail();
  return ballot;
}

function readBallotOrNone(reader: ByteReader): Ballot {
  const ballot = readCount(reader);
  if (ballot !== 0 && (nodeOf(ballot) === 0 || roundOf(ballot) === 0)) reader.fail();
  return ballot;
}

function rowsByCode(): (AnyRow | undefined)[] {
  const rows: (AnyRow | undefined)[] = [];
  for (const row of Object.values<AnyRow>(ROWS)) {
    assert(rows[row.code] === undefined, `consensus code ${row.code} is used once`);
    rows[row.code] = row;
  }
  return rows;
}

function hasSignBit(value: number): boolean {
  return value < 0 || Object.is(value, -0);
}
