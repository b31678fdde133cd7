/**
 * Encodes and decodes peer messages. The transport adds framing and a checksum, and the receiver checks that the
 * sender is allowed to send each message.
 *
 * ```
 * body             = version:u8 (1)  count:varint  message × count
 * message          = code:u8  the fields of its kind
 * paxos            = group  the consensus message, see consensus-codec.ts
 * forward, forwarded: see forward-codec.ts
 * snapshot-request = group  index:varint
 * snapshot-chunk   = group  transfer:varint  index:varint  appliedIndex:varint  length:varint  meta
 *                    count:varint  (gap:varint  length:varint  bytes) × count  last:u8 (0 or 1)
 * snapshot-ack     = group  transfer:varint  index:varint
 * admin            = id:varint  count:varint  text × count
 * client-admin     = as admin  client:text
 * admin-reply      = id:varint  reply
 * publish          = channel:text  message:text
 * subscriptions    = id:varint  count:varint  node:u8 × count  count:varint  text × count
 * subscriptions-reply = id:varint  reply
 * shard-publish    = channel:text  message:text
 * tenant-publish   = db:u8  sharded:flag  channel:text  message:text
 * wait-answer      = group  boot:varint  request:varint  isCurrent:flag  elsewhere:flag  endsMs:number  reply
 * log-end          = logEnd:varint
 * summary, query, feed-poll and the other messages of placement: see remote-codec.ts
 * ```
 * `group` is a varint, and `gap` is the number of row IDs skipped since the previous row. This codec is about
 * four times as fast as msgpackr, and validates as it decodes.
 *
 * Nodes of different releases communicate during an upgrade, so never change the meaning of a code. A new message
 * needs an unused code, and may be sent only to nodes whose feature level supports it (`Outbound.featureLevelOf`).
 */
import { assert } from "../base/assert.ts";
import type { ByteWriter } from "../base/encoding/bytes.ts";
import { ByteReader } from "../base/encoding/bytes.ts";
import {
  CHANNEL_BYTES_MAX,
  GROUPS_MAX,
  PEER_BODY_MESSAGES_MAX,
  VALUE_BYTES_MAX,
} from "../base/limits.ts";
import type { GroupId } from "../base/ids.ts";
import { nativeLatin1 } from "../resp/latin-buffer.ts";
import { readPaxosMessage, writePaxosMessage } from "./consensus-codec.ts";
import {
  readDb,
  readFlag,
  readTexts,
  writeDb,
  writeFlag,
  writeTexts,
} from "../base/encoding/fields.ts";
import { readForward, readForwarded, writeForward, writeForwarded } from "./forward-codec.ts";
import type { PeerMessage, PublishMessage, SnapshotRow } from "./peer-messages.ts";
import { batchLength } from "./peer-messages.ts";
import { REMOTE_ROWS } from "./remote-codec.ts";
import { readReply, writeReply } from "./reply-codec.ts";

/** The format version of the message batches (bodies) that nodes exchange. */
export const PEER_VERSION = 1;

/** A message has a code and at least one field. */
const LEAST_MESSAGE_BYTES = 2;

/** A snapshot row's gap and length take at least one byte each. */
const LEAST_ROW_BYTES = 2;

/** The codec for one kind of message. Method syntax makes each row assignable to `AnyRow`. */
interface Row<Shape> {
  /** The first byte of the message. Never change or reuse a code. */
  readonly code: number;
  /** Replaces `code` if the message has several requests or replies. */
  readonly batchCode?: number;
  write(writer: ByteWriter, message: Shape): void;
  /** The inverse of `write`. May return null if the reader has failed. */
  read(reader: ByteReader, isBatch: boolean): Shape | null;
}

const ROWS: {
  readonly [Kind in PeerMessage["kind"]]: Row<Extract<PeerMessage, { readonly kind: Kind }>>;
} = {
  paxos: {
    code: 1,
    write(writer, { group, message }) {
      writer.varint(group);
      writePaxosMessage(writer, message);
    },
    read(reader) {
      const group = readGroup(reader);
      const message = readPaxosMessage(reader);
      return message === null ? null : { kind: "paxos", group, message };
    },
  },
  forward: {
    code: 2,
    batchCode: 29,
    write: writeForward,
    read: (reader, isBatch) => readForward(reader, readGroup(reader), isBatch),
  },
  forwarded: {
    code: 3,
    batchCode: 30,
    write: writeForwarded,
    read: (reader, isBatch) => readForwarded(reader, readGroup(reader), isBatch),
  },
  "snapshot-request": {
    code: 4,
    write(writer, { group, index }) {
      writer.varint(group);
      writer.varint(index);
    },
    read(reader) {
      return { kind: "snapshot-request", group: readGroup(reader), index: reader.varint() };
    },
  },
  "snapshot-chunk": {
    code: 5,
    write(writer, { group, transfer, index, appliedIndex, meta, rows, last }) {
      assert(index === 0 || meta.length === 0, "the first chunk alone has the group-wide part");
      writer.varint(group);
      writer.varint(transfer);
      writer.varint(index);
      writer.varint(appliedIndex);
      writer.varint(meta.length);
      writer.bytes(meta);
      writeRows(writer, rows);
      writeFlag(writer, last);
    },
    read(reader) {
      const group = readGroup(reader);
      const transfer = reader.varint();
      const index = reader.varint();
      const appliedIndex = reader.varint();
      const meta = reader.bytes(reader.varint());
      if (index > 0 && meta.length > 0) reader.fail();
      const rows = readRows(reader);
      const last = readFlag(reader);
      return { kind: "snapshot-chunk", group, transfer, index, appliedIndex, meta, rows, last };
    },
  },
  "snapshot-ack": {
    code: 6,
    write(writer, { group, transfer, index }) {
      writer.varint(group);
      writer.varint(transfer);
      writer.varint(index);
    },
    read(reader) {
      const group = readGroup(reader);
      return { kind: "snapshot-ack", group, transfer: reader.varint(), index: reader.varint() };
    },
  },
  admin: {
    code: 7,
    write(writer, { id, args }) {
      writer.varint(id);
      writeTexts(writer, args);
    },
    read(reader) {
      return { kind: "admin", id: reader.varint(), args: readTexts(reader) };
    },
  },
  "admin-reply": {
    code: 8,
    write(writer, { id, reply }) {
      writer.varint(id);
      writeReply(writer, reply);
    },
    read(reader) {
      return { kind: "admin-reply", id: reader.varint(), reply: readReply(reader) };
    },
  },
  publish: {
    code: 9,
    write: writePublished,
    read: (reader) => ({ kind: "publish", ...readPublished(reader) }),
  },
  subscriptions: {
    code: 10,
    write(writer, { id, nodes, question }) {
      writer.varint(id);
      writer.varint(nodes.length);
      for (const node of nodes) writer.u8(node);
      writeTexts(writer, question);
    },
    read(reader) {
      const id = reader.varint();
      const nodes = [...reader.bytes(reader.varint())];
      return { kind: "subscriptions", id, nodes, question: readTexts(reader) };
    },
  },
  "subscriptions-reply": {
    code: 11,
    write(writer, { id, reply }) {
      writer.varint(id);
      writeReply(writer, reply);
    },
    read(reader) {
      return { kind: "subscriptions-reply", id: reader.varint(), reply: readReply(reader) };
    },
  },
  "shard-publish": {
    code: 12,
    write: writePublished,
    read: (reader) => ({ kind: "shard-publish", ...readPublished(reader) }),
  },
  "tenant-publish": {
    code: 13,
    write(writer, published) {
      writeDb(writer, published.db);
      writeFlag(writer, published.sharded);
      writePublished(writer, published);
    },
    read(reader) {
      const db = readDb(reader);
      return { kind: "tenant-publish", db, sharded: readFlag(reader), ...readPublished(reader) };
    },
  },
  "wait-answer": {
    code: 14,
    write(writer, { group, boot, request, isCurrent, elsewhere, endsMs, reply }) {
      writer.varint(group);
      writer.varint(boot);
      writer.varint(request);
      writeFlag(writer, isCurrent);
      writeFlag(writer, elsewhere);
      writer.number(endsMs);
      writeReply(writer, reply);
    },
    read(reader) {
      return {
        kind: "wait-answer",
        group: readGroup(reader),
        boot: reader.varint(),
        request: reader.varint(),
        isCurrent: readFlag(reader),
        elsewhere: readFlag(reader),
        endsMs: reader.number(),
        reply: readReply(reader),
      };
    },
  },
  "client-admin": {
    code: 27,
    write(writer, { id, args, client }) {
      writer.varint(id);
      writeTexts(writer, args);
      writer.text(client);
    },
    read(reader) {
      const id = reader.varint();
      return { kind: "client-admin", id, args: readTexts(reader), client: reader.text() };
    },
  },
  "log-end": {
    code: 28,
    write: (writer, { logEnd }) => writer.varint(logEnd),
    read: (reader) => ({ kind: "log-end", logEnd: reader.varint() }),
  },
  ...REMOTE_ROWS,
};

/** The codec for a message of any kind. */
type AnyRow = Row<PeerMessage>;

const ROW_OF_CODE: readonly (AnyRow | undefined)[] = rowsByCode();

/**
 * Appends a body with at most {@link PEER_BODY_MESSAGES_MAX} messages to the writer. Paxos values and
 * snapshot rows are copied once.
 */
export function encodePeerBody(writer: ByteWriter, messages: readonly PeerMessage[]): void {
  assert(messages.length <= PEER_BODY_MESSAGES_MAX, "a body holds a bounded number of messages");
  writer.u8(PEER_VERSION);
  writer.varint(messages.length);
  for (const message of messages) {
    const row: AnyRow = ROWS[message.kind];
    writer.u8(batchLength(message) > 1 ? (row.batchCode ?? row.code) : row.code);
    row.write(writer, message);
  }
}

/**
 * Validates a body and returns its messages in order, or an error message. The caller must never modify
 * `bytes`, because **values, rows and metadata are views into it**. A value that enters a group's log keeps
 * the whole body in memory until its entry is truncated.
 */
export function decodePeerBody(bytes: Uint8Array): readonly PeerMessage[] | string {
  const reader = new ByteReader(bytes, nativeLatin1);
  const version = reader.u8();
  if (reader.failed()) return "the body is empty";
  if (version !== PEER_VERSION) {
    return `the body has format ${version}, this version of Paxlock reads ${PEER_VERSION}`;
  }
  const count = reader.count(LEAST_MESSAGE_BYTES);
  if (reader.failed()) return "the body is cut off, or claims more messages than it has bytes for";
  if (count > PEER_BODY_MESSAGES_MAX) return `the body claims ${count} messages`;
  const messages: PeerMessage[] = [];
  let total = 0;
  for (let index = 0; index < count; index++) {
    const code = reader.u8();
    const row = ROW_OF_CODE[code];
    if (row === undefined) {
      if (reader.failed()) return `the body ends before message ${index + 1} of ${count}`;
      return `message ${index + 1} has the kind ${code}, unknown to this version of Paxlock`;
    }
    const message = row.read(reader, code !== row.code);
    if (message === null || reader.failed()) {
      return `message ${index + 1} of ${count} is cut off or malformed (kind ${code})`;
    }
    total += batchLength(message);
    if (total > PEER_BODY_MESSAGES_MAX)
      return "the batches of the body have too many requests or replies";
    messages.push(message);
  }
  if (!reader.finished()) return `${reader.remaining} bytes are left after the last message`;
  return messages;
}

function readGroup(reader: ByteReader): GroupId {
  const group = reader.varint();
  if (group >= GROUPS_MAX) reader.fail();
  return group;
}

type Published = Pick<PublishMessage, "channel" | "message">;

function writePublished(writer: ByteWriter, { channel, message }: Published): void {
  writer.text(channel);
  writer.text(message);
}

function readPublished(reader: ByteReader): Published {
  const channel = reader.text();
  const message = reader.text();
  if (channel.length > CHANNEL_BYTES_MAX || message.length > VALUE_BYTES_MAX) reader.fail();
  return { channel, message };
}

function writeRows(writer: ByteWriter, rows: readonly SnapshotRow[]): void {
  writer.varint(rows.length);
  let next = 0;
  for (const { row, bytes } of rows) {
    assert(row >= next, "rows are in order of id");
    writer.varint(row - next);
    writer.varint(bytes.length);
    writer.bytes(bytes);
    next = row + 1;
  }
}

function readRows(reader: ByteReader): SnapshotRow[] {
  const rows: SnapshotRow[] = [];
  let next = 0;
  for (let left = reader.count(LEAST_ROW_BYTES); left > 0 && !reader.failed(); left--) {
    const row = next + reader.varint();
    if (!Number.isSafeInteger(row)) reader.fail();
    rows.push({ row, bytes: reader.bytes(reader.varint()) });
    next = row + 1;
  }
  return rows;
}

function rowsByCode(): (AnyRow | undefined)[] {
  const rows: (AnyRow | undefined)[] = [];
  for (const row of Object.values<AnyRow>(ROWS)) {
    for (const code of row.batchCode === undefined ? [row.code] : [row.code, row.batchCode]) {
      assert(rows[code] === undefined, `message code ${code} is used once`);
      rows[code] = row;
    }
  }
  return rows;
}
