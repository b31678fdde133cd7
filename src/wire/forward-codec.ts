/**
 * Encodes forwarded requests and their replies. A batch has at least two, and a single one has a shorter encoding.
 *
 * ```
 * forward         = group  boot:varint  sequence:varint  attempt:varint  behind:varint
 *                   purpose:u8 (0 write, 1 read, 2 write of a client, 3 named write)  deadlineMs:number
 *                   operation, see machine/operations/  [client:text]  [name, see name-codec.ts]
 * forward batch   = group  boot:varint  sequence:varint  attempt:varint  behind:varint
 *                   deadlineMs:number  count:varint  request × count
 * request         = flags:u8 (1 read, or 2 other client + 4 named)  operation  [client:text]  [name]
 * forwarded       = group  boot:varint  sequence:varint  attempt:varint
 *                   outcome:u8 (0 reply, 1 refused)  leader:u8  reply, see reply-codec.ts
 * forwarded batch = like forwarded, with count:varint  reply × count
 * ```
 * `behind` is the sequence number minus the floor. In a batch, a write has the client of the previous write, or at first
 * none, unless it names another.
 */
import { assert, present } from "../base/assert.ts";
import type { ByteReader, ByteWriter } from "../base/encoding/bytes.ts";
import type { CommandName } from "../base/identity/command-name.ts";
import { readWord, writeOptionalNode, writeWord } from "../base/encoding/fields.ts";
import type { GroupId } from "../base/ids.ts";
import { FORWARD_BATCH_REQUESTS_MAX } from "../base/limits.ts";
import type { Reply } from "../base/reply.ts";
import { isWrite, readOperation, writeOperation } from "../machine/operations/table.ts";
import { readName, writeName } from "./name-codec.ts";
import type { ForwardedMessage, ForwardMessage, PeerRequest } from "./peer-messages.ts";
import { readReply, writeReply } from "./reply-codec.ts";

const PURPOSES = ["write", "read", "client-write", "named-write"] as const;

const OUTCOMES = ["reply", "refused"] as const;

const IS_READ = 1;
const OTHER_CLIENT = 2;
const IS_NAMED = 4;

export function writeForward(writer: ByteWriter, message: ForwardMessage): void {
  const { sequence, requests } = message;
  const deadlineMs = Math.max(0, message.deadlineMs);
  writeRange(writer, message);
  writer.varint(sequence - message.floor);
  if (requests.length > 1) {
    writer.number(deadlineMs);
    writeRequests(writer, requests);
    return;
  }
  const { read, operation, client, name } = present(requests[0], "a message has a request");
  const writePurpose = name !== null ? "named-write" : client === "" ? "write" : "client-write";
  writeWord(writer, PURPOSES, read ? "read" : writePurpose);
  writer.number(deadlineMs);
  writeOperation(writer, operation);
  if (read || writePurpose === "write") return;
  writer.text(client);
  if (name !== null) writeName(writer, name, null);
}

/** Reads the fields after the group. On malformed input this marks the reader as failed. */
export function readForward(reader: ByteReader, group: GroupId, isBatch: boolean): ForwardMessage {
  const boot = reader.varint();
  const sequence = reader.varint();
  const attempt = reader.varint();
  const floor = sequence - reader.varint();
  const purpose = isBatch ? null : readWord(reader, PURPOSES);
  const deadlineMs = reader.number();
  if (floor < 0 || deadlineMs < 0) reader.fail();
  const requests =
    purpose === null
      ? readRequests(reader, readCount(reader, sequence))
      : readSingleRequest(reader, purpose);
  return { kind: "forward", group, boot, sequence, attempt, floor, deadlineMs, requests };
}

export function writeForwarded(writer: ByteWriter, message: ForwardedMessage): void {
  const { replies } = message;
  assert(replies.length > 0, "a message has a reply");
  writeRange(writer, message);
  writeWord(writer, OUTCOMES, message.outcome);
  writeOptionalNode(writer, message.leader);
  if (replies.length > 1) writeCount(writer, replies.length);
  for (const reply of replies) writeReply(writer, reply);
}

/** Like {@link readForward}. */
export function readForwarded(
  reader: ByteReader,
  group: GroupId,
  isBatch: boolean,
): ForwardedMessage {
  const boot = reader.varint();
  const sequence = reader.varint();
  const attempt = reader.varint();
  const outcome = readWord(reader, OUTCOMES);
  const leader = reader.u8();
  const replies: Reply[] = [];
  for (let left = isBatch ? readCount(reader, sequence) : 1; left > 0; left -= 1) {
    replies.push(readReply(reader));
  }
  return { kind: "forwarded", group, boot, sequence, attempt, outcome, leader, replies };
}

function writeRange(writer: ByteWriter, message: ForwardMessage | ForwardedMessage): void {
  writer.varint(message.group);
  writer.varint(message.boot);
  writer.varint(message.sequence);
  writer.varint(message.attempt);
}

function writeCount(writer: ByteWriter, count: number): void {
  assert(count <= FORWARD_BATCH_REQUESTS_MAX, "a batch has a limited length");
  writer.varint(count);
}

function readCount(reader: ByteReader, sequence: number): number {
  const count = reader.count(1);
  const fits =
    count <= FORWARD_BATCH_REQUESTS_MAX && count - 1 <= Number.MAX_SAFE_INTEGER - sequence;
  if (count > 1 && fits) return count;
  reader.fail();
  return 0;
}

function writeRequests(writer: ByteWriter, requests: readonly PeerRequest[]): void {
  writeCount(writer, requests.length);
  let previousClient = "";
  let previousName: CommandName | null = null;
  for (const { read, operation, client, name } of requests) {
    const isOtherClient = client !== previousClient;
    writer.u8(read ? IS_READ : (isOtherClient ? OTHER_CLIENT : 0) | (name === null ? 0 : IS_NAMED));
    writeOperation(writer, operation);
    if (read) continue;
    if (isOtherClient) writer.text(client);
    previousClient = client;
    if (name === null) continue;
    writeName(writer, name, previousName);
    previousName = name;
  }
}

function readRequests(reader: ByteReader, count: number): PeerRequest[] {
  const requests: PeerRequest[] = [];
  let client = "";
  let previousName: CommandName | null = null;
  while (requests.length < count && !reader.failed()) {
    const flags = reader.u8();
    const read = flags === IS_READ;
    const isKnown = read || (flags & ~(OTHER_CLIENT | IS_NAMED)) === 0;
    const operation = readOperation(reader, reader.u8());
    if (!isKnown || operation === null || (read && isWrite(operation))) {
      reader.fail();
      break;
    }
    if ((flags & OTHER_CLIENT) !== 0) client = reader.text();
    const name: CommandName | null =
      (flags & IS_NAMED) === 0 ? null : readName(reader, previousName);
    previousName = name ?? previousName;
    requests.push({ read, operation, client: read ? "" : client, name });
  }
  return requests;
}

function readSingleRequest(reader: ByteReader, purpose: (typeof PURPOSES)[number]): PeerRequest[] {
  const read = purpose === "read";
  const operation = readOperation(reader, reader.u8());
  if (operation === null || (read && isWrite(operation))) {
    reader.fail();
    return [];
  }
  const client = read || purpose === "write" ? "" : reader.repeatedText();
  const name = purpose === "named-write" ? readName(reader, null) : null;
  return [{ read, operation, client, name }];
}
