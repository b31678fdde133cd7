/**
 * The binary encoding of log entries. Every later release must be able to decode it.
 *
 * ```
 * entry    = version:u8 (2)  parts:varint (1 proposal + 2 origins + 4 chained + 8 × level)
 *            nowMs:number  wallMs:number  [proposal]  count:varint  ([client]  [named]  operation) × count
 *            [count:varint  origin × count]
 * proposal = node:u8  boot:varint  number:varint  [back:varint]
 * client   = code:u8 (89)  identity:text
 * named    = code:u8 (190)  name, see name-codec.ts
 * origin   = gap:varint  node:u8  boot:varint  sequence:varint  behind:varint
 * ```
 * `back` is present in a chained entry. It is the distance, at least 1, to the proposal that the entry
 * depends on. `gap` is the number of operations between this origin's operation and that of the previous
 * origin. `behind` is the sequence number minus the floor. A `client` is written only where it changes, and applies
 * to all later operations. An empty identity means no client, which is also the initial value. A name applies only
 * to the next operation.
 *
 * `base/encoding/bytes.ts` defines the primitives, and `machine/operations/` defines the operations. The first
 * byte is never 0xFF, which marks the values that Paxos itself writes. An entry has no checksum, because
 * the log record or peer message that contains it has one.
 *
 * Version 3 adds `stateBytesMax:varint` after `wallMs`, and is written only for entries that set this
 * limit. Version 4 is for old entries that set the Redlock quorum. After `wallMs` it has
 * `redlockQuorum:varint  hasLimit:u8  [stateBytesMax:varint]`. Version 5 is written only for entries with a `stampMs`. It
 * is like version 4, with `stampMs:varint` before the quorum, which may be 0. Version 1 is read but no longer written.
 * It has no `parts`, proposal or origins.
 */
import { assert } from "../base/assert.ts";
import type { ClientIdentity } from "../base/identity/client-identity.ts";
import { ByteReader, ByteWriter } from "../base/encoding/bytes.ts";
import type { CommandName } from "../base/identity/command-name.ts";
import type { Entry, OperationOrigin, Proposal } from "../machine/entry.ts";
import { NO_ORIGINS } from "../machine/entry.ts";
import type { Operation } from "../machine/operation.ts";
import { nativeLatin1 } from "../resp/latin-buffer.ts";
import { readNode, writeNode } from "../base/encoding/fields.ts";
import { readOperation, writeOperation } from "../machine/operations/table.ts";
import { readName, writeName } from "./name-codec.ts";

/** The newest version of the entry format. */
export const ENTRY_VERSION = 5;

/** The format version of entries with `redlockQuorum` and without `stampMs`. */
const QUORUM_VERSION = 4;

/** The format version of entries with `stateBytesMax` and without `redlockQuorum`. */
const LIMIT_VERSION = 3;

/** The format version of entries without `stateBytesMax`. */
const NO_LIMIT_VERSION = 2;

/** The format version of the first release, which had no clusters. */
const SINGLE_NODE_VERSION = 1;

/** Limits the work of applying one entry. Batches are closed long before they reach this size. */
export const MAXIMUM_OPERATIONS = 65_536;

/** Marks a client identity among an entry's operations, so no operation may have this code. */
export const CLIENT_CODE = 89;

/** Marks the name of the next operation, so no operation may have this code. */
export const NAME_CODE = 190;

const HAS_PROPOSAL = 1;
const HAS_ORIGINS = 2;
const IS_CHAINED = 4;
/** The feature level is multiplied by this, which places it above the three flag bits. */
const LEVEL_FACTOR = 8;

/** Each of an origin's five fields takes at least one byte. */
const ORIGIN_BYTES_MIN = 5;

/** Optional fields are assigned to it, because spreading them costs as much as applying several operations. */
type EntryDraft = { -readonly [Field in keyof Entry]: Entry[Field] };

/** Reused for every entry. This is safe because {@link encodeEntry} is never re-entered. */
const scratch = new ByteWriter(16 * 1024);

/** Encodes an entry into a new buffer, which the caller may keep. */
export function encodeEntry(entry: Entry): Uint8Array {
  const { operations, proposal, origins, stateBytesMax, redlockQuorum, stampMs } = entry;
  assert(operations.length <= MAXIMUM_OPERATIONS, "an entry holds a bounded number of operations");
  scratch.reset();
  if (stampMs !== undefined) scratch.u8(ENTRY_VERSION);
  else if (redlockQuorum !== undefined) scratch.u8(QUORUM_VERSION);
  else scratch.u8(stateBytesMax === undefined ? NO_LIMIT_VERSION : LIMIT_VERSION);
  scratch.varint(partsOf(entry) + LEVEL_FACTOR * entry.level);
  scratch.number(entry.nowMs);
  scratch.number(entry.wallMs);
  if (stampMs !== undefined) scratch.varint(stampMs);
  if (stampMs !== undefined || redlockQuorum !== undefined) {
    scratch.varint(redlockQuorum ?? 0);
    scratch.u8(stateBytesMax === undefined ? 0 : 1);
  }
  if (stateBytesMax !== undefined) scratch.varint(stateBytesMax);
  if (proposal !== null) writeProposal(scratch, proposal);
  scratch.varint(operations.length);
  writeOperations(scratch, entry);
  if (origins.length > 0) writeOrigins(scratch, origins, operations.length);
  return scratch.take();
}

/** Decodes an entry. Returns null for malformed input, and {@link entryFault} then gives the reason. */
export function decodeEntry(bytes: Uint8Array): Entry | null {
  const result = decode(bytes);
  return typeof result === "string" ? null : result;
}

/** Returns the reason why the bytes cannot be decoded, or null if they are a valid entry. */
export function entryFault(bytes: Uint8Array): string | null {
  const result = decode(bytes);
  return typeof result === "string" ? result : null;
}

/** Reads only the feature level of a log value. Returns 0 if the value is not an entry. */
export function featureLevelOf(value: Uint8Array): number {
  const reader = new ByteReader(value);
  const version = reader.u8();
  const hasLevel = version >= NO_LIMIT_VERSION && version <= ENTRY_VERSION;
  return hasLevel ? Math.floor(reader.varint() / LEVEL_FACTOR) : 0;
}

function decode(bytes: Uint8Array): Entry | string {
  const reader = new ByteReader(bytes, nativeLatin1);
  const version = reader.u8();
  if (reader.failed()) return "the entry is empty";
  if (version < SINGLE_NODE_VERSION || version > ENTRY_VERSION) {
    return `the entry has format ${version}, this version of Paxlock reads 1 to ${ENTRY_VERSION}`;
  }
  const levelAndParts = version === SINGLE_NODE_VERSION ? 0 : reader.varint();
  const parts = levelAndParts % LEVEL_FACTOR;
  const level = (levelAndParts - parts) / LEVEL_FACTOR;
  if ((parts & ~HAS_ORIGINS) === IS_CHAINED) {
    return `the entry has the unknown parts ${parts}`;
  }
  const nowMs = reader.number();
  const wallMs = reader.number();
  const optional = readOptionalFields(reader, version);
  const proposal = (parts & HAS_PROPOSAL) === 0 ? null : readProposal(reader, parts);
  if (reader.failed()) return "the entry is cut off or malformed before its operations";
  const count = reader.count(1);
  if (count > MAXIMUM_OPERATIONS) return `the entry claims ${count} operations`;
  const operations: Operation[] = [];
  let clients: ClientIdentity[] | null = null;
  let client = "";
  let names: (CommandName | undefined)[] | null = null;
  let name: CommandName | null = null;
  for (let index = 0; index < count; index++) {
    let code = reader.u8();
    if (code === CLIENT_CODE) {
      const next = reader.text();
      if (next === client) reader.fail();
      client = next;
      clients ??= operations.map(() => "");
      code = reader.u8();
    }
    clients?.push(client);
    if (code === NAME_CODE) {
      name = readName(reader, name);
      names ??= new Array<CommandName | undefined>(count).fill(undefined);
      names[index] = name;
      code = reader.u8();
    }
    const operation = readOperation(reader, code);
    if (reader.failed()) break;
    if (operation === null) {
      return `operation ${index + 1} has the kind ${code}, unknown to this version of Paxlock`;
    }
    operations.push(operation);
  }
  if (reader.failed()) return `the entry is cut off or malformed at operation ${operations.length}`;
  const origins = (parts & HAS_ORIGINS) === 0 ? NO_ORIGINS : readOrigins(reader, count);
  if (reader.failed()) return "the origins are cut off or malformed";
  if (!reader.finished()) return `${reader.remaining} bytes are left after the end of the entry`;
  const entry: EntryDraft = { level, nowMs, wallMs, operations, proposal, origins };
  if (clients !== null) entry.clients = clients;
  if (names !== null) entry.names = names;
  return optional === null ? entry : Object.assign(entry, optional);
}

function writeOperations(writer: ByteWriter, { operations, clients, names }: Entry): void {
  let previous = "";
  let previousName: CommandName | null = null;
  for (let index = 0; index < operations.length; index++) {
    const client = clients?.[index] ?? "";
    if (client !== previous) {
      writer.u8(CLIENT_CODE);
      writer.text(client);
      previous = client;
    }
    const name = names?.[index];
    if (name !== undefined) {
      writer.u8(NAME_CODE);
      writeName(writer, name, previousName);
      previousName = name;
    }
    writeOperation(writer, operations[index] as Operation);
  }
}

function partsOf({ proposal, origins }: Entry): number {
  const parts = origins.length === 0 ? 0 : HAS_ORIGINS;
  if (proposal === null) return parts;
  return parts | HAS_PROPOSAL | (proposal.after === 0 ? 0 : IS_CHAINED);
}

function readOptionalFields(
  reader: ByteReader,
  version: number,
): Pick<Entry, "stateBytesMax" | "redlockQuorum" | "stampMs"> | null {
  if (version < LIMIT_VERSION) return null;
  if (version === LIMIT_VERSION) return { stateBytesMax: reader.varint() };
  const fields: Partial<EntryDraft> =
    version === QUORUM_VERSION ? {} : { stampMs: reader.varint() };
  const redlockQuorum = reader.varint();
  const hasLimit = reader.u8();
  if ((redlockQuorum === 0 && version === QUORUM_VERSION) || hasLimit > 1) reader.fail();
  if (redlockQuorum !== 0) fields.redlockQuorum = redlockQuorum;
  if (hasLimit !== 0) fields.stateBytesMax = reader.varint();
  return fields;
}

function writeProposal(writer: ByteWriter, { node, boot, number, after }: Proposal): void {
  assert(after >= 0 && after < Math.max(number, 1), "a proposal depends on an earlier one");
  writeNode(writer, node);
  writer.varint(boot);
  writer.varint(number);
  if (after > 0) writer.varint(number - after);
}

function readProposal(reader: ByteReader, parts: number): Proposal {
  const node = readNode(reader);
  const boot = reader.varint();
  const number = reader.varint();
  if ((parts & IS_CHAINED) === 0) return { node, boot, number, after: 0 };
  const back = reader.varint();
  if (back === 0 || back >= number) reader.fail();
  return { node, boot, number, after: number - back };
}

function writeOrigins(
  writer: ByteWriter,
  origins: readonly OperationOrigin[],
  operations: number,
): void {
  writer.varint(origins.length);
  let next = 0;
  for (const { index, node, boot, sequence, floor } of origins) {
    assert(index >= next && index < operations, "origins are in the order of their operations");
    writer.varint(index - next);
    writeNode(writer, node);
    writer.varint(boot);
    writer.varint(sequence);
    writer.varint(sequence - floor);
    next = index + 1;
  }
}

function readOrigins(reader: ByteReader, operations: number): OperationOrigin[] {
  const count = reader.count(ORIGIN_BYTES_MIN);
  // An entry without forwarded operations must clear HAS_ORIGINS, so that each entry has exactly one encoding.
  if (count === 0) reader.fail();
  const origins: OperationOrigin[] = [];
  let next = 0;
  for (let left = count; left > 0; left--) {
    const index = next + reader.varint();
    const node = readNode(reader);
    const boot = reader.varint();
    const sequence = reader.varint();
    const floor = sequence - reader.varint();
    if (index >= operations || floor < 0) reader.fail();
    if (reader.failed()) break;
    origins.push({ index, node, boot, sequence, floor });
    next = index + 1;
  }
  return origins;
}
