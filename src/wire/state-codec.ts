/**
 * Encodes and decodes checkpoints: one value per row, and one for the group's metadata.
 *
 * ```
 * row     = kind:u8 (its place in `ROW_FORMATS`, from 1)  its fields  check:u32
 * meta    = version:u8 (1)  machine  check:u32
 *         | version:u8 (2)  machine  last  count:varint  member × count  check:u32
 *         | version:u8 (3)  machine  last  count:varint  member × count
 *           count:varint  deadlock × count  look:varint  check:u32
 *         | version:u8 (4)  as version 3  level:varint  check:u32
 *         | version:u8 (5)  as version 3  level:varint  stateBytesMax:varint  check:u32
 *         | version:u8 (6)  as version 3  level:varint  stateBytesMax:varint
 *           count:varint  debt × count  check:u32
 * debt    = db:u8  steps:number  atMs:number
 * machine = nowMs:number  nextRow:varint  tokenEpoch:varint  tokenCounter:varint
 *           count:varint  flushedBelow:varint × count  scriptsFlushedBelow:varint
 *           storedRows:varint  storedDigest:u32
 * last    = known:u8 (0 or 1)  [node:u8  boot:varint  number:varint]
 * member  = id:u8  voter:u8 (0 or 1)  address:text
 * deadlock = atMs:number  db:u8  key:text  cycle:texts
 * ```
 * `base/encoding/bytes.ts` defines the primitives, and each `check` is the CRC-32C of the preceding bytes. This format must
 * stay readable forever, so a changed row needs a new kind and changed metadata needs a new version. Metadata
 * version 1 is for single nodes. Versions 3 and 4 are still written for a group without entries.
 *
 * From feature level 11, the list `flushedBelow` ends with one more element: 2^52 plus the 32-bit fingerprint.
 */
import { assert } from "../base/assert.ts";
import type { ByteWriter } from "../base/encoding/bytes.ts";
import { ByteReader } from "../base/encoding/bytes.ts";
import { crc32c } from "../base/encoding/crc32c.ts";
import type { ProposalName } from "../machine/entry.ts";
import type { DeadlockRecord } from "../machine/locks/lock-records.ts";
import type { RowFields, RowFormat } from "../machine/checkpoint/row-fields.ts";
import type { MachineMeta, StateRow, TenantDebt } from "../machine/checkpoint/state.ts";
import { ROW_FORMATS } from "../machine/checkpoint/state.ts";
import type { Member } from "../paxos/membership.ts";
import { MEMBERS_MAX } from "../base/limits.ts";
import {
  readDb,
  readFlag,
  readNode,
  writeDb,
  writeFlag,
  writeNode,
} from "../base/encoding/fields.ts";
import { RowBlocks } from "./row-blocks.ts";
import { RowReader, RowWriter } from "./row-bytes.ts";

/** The newest format version of a group's metadata. */
export const META_VERSION = 6;

/** The format used when no tenant has a rate-limit debt. */
const DEBTLESS_META_VERSION = 5;

/** The format that predates multi-node clusters. */
const LONE_META_VERSION = 1;

/** The format that predates lock queues. */
const QUEUELESS_META_VERSION = 2;

/** The format that predates feature levels. */
const UNLEVELLED_META_VERSION = 3;

/** The format that predates the stored memory limit, `stateBytesMax`. */
const UNBOUNDED_META_VERSION = 4;

/** The first feature level whose metadata has a fingerprint. */
const FINGERPRINT_LEVEL = 11;

/** Marks the stored fingerprint. */
const FINGERPRINT_TAG = 2 ** 52;

/** A member's ID, voter flag and address length take at least one byte each. */
const LEAST_MEMBER_BYTES = 3;

/** A deadlock's time, database, key length and owner count take at least one byte each. */
const LEAST_DEADLOCK_BYTES = 4;

/** A debt's database, steps and time take at least one byte each. */
const LEAST_DEBT_BYTES = 3;

const CHECK_BYTES = 4;

/** Fields that version 2 does not have. */
const NO_DEADLOCKS = { deadlocks: [], deadlockLook: 0 } as const;

/** Fields that version 1 does not have. */
const NONE_YET = { level: 0, stateBytesMax: 0, lastProposal: null, ...NO_DEADLOCKS } as const;

/** The row kinds. The first byte of a row is its kind's index in this list, plus 1. */
const KINDS = Object.keys(ROW_FORMATS) as readonly StateRow["kind"][];

/** `ROW_FORMATS`, typed to accept a row of any kind. */
const FORMATS = ROW_FORMATS as unknown as Readonly<
  Record<StateRow["kind"], RowFormat<never, StateRow>>
>;

/** Reused for every value. */
const scratch = new RowWriter(4 * 1024);

/** Encodes a state row into a new buffer. */
export function encodeStateRow(row: StateRow): Uint8Array {
  scratch.reset();
  appendStateRow(row);
  return scratch.take();
}

function appendStateRow(row: StateRow): void {
  const start = scratch.length;
  scratch.u8(KINDS.indexOf(row.kind) + 1);
  scratch.write(FORMATS[row.kind], row);
  scratch.check(start);
}

/**
 * Encodes the rows of a checkpoint. Both lists must be sorted by ID. They follow the rows of `earlier`
 * slices. Rows from `firstNew` on go into separate blocks, so that the storage can see that they replace no existing rows.
 */
export function encodeRows(
  changed: readonly StateRow[],
  removed: readonly number[],
  firstNew = 0,
  earlier?: RowBlocks,
): RowBlocks {
  const blocks = new RowBlocks(scratch, earlier);
  let next = 0;
  const removeBelow = (end: number): void => {
    for (; next < removed.length && (removed[next] as number) < end; next += 1) {
      blocks.beginRow(removed[next] as number);
    }
  };
  let isOld = true;
  for (const row of changed) {
    removeBelow(row.row);
    if (isOld && row.row >= firstNew) blocks.endBlock();
    isOld = row.row < firstNew;
    blocks.beginRow(row.row);
    appendStateRow(row);
    blocks.endRow();
  }
  removeBelow(Infinity);
  blocks.finish();
  return blocks;
}

/** Decodes a row. Returns null if it is corrupt or has an unknown kind. */
export function decodeStateRow(bytes: Uint8Array): StateRow | null {
  const reader = readChecked(bytes);
  if (reader === null) return null;
  const kind = KINDS[reader.u8() - 1];
  return kind === undefined ? null : reader.read(FORMATS[kind]);
}

/** True if the row holds a string key. Reads only the first byte. */
export function isStringRow(bytes: Uint8Array): boolean {
  return KINDS[(bytes[0] ?? 0) - 1] === "string";
}

/** The metadata of a group's checkpoint. */
export interface GroupMeta {
  readonly machine: MachineMeta;
  /** The members at the checkpoint's log index. Their order is preserved. Empty in version 1. */
  readonly members: readonly Member[];
}

/** Encodes a group's metadata into a new buffer. */
export function encodeGroupMeta({ machine, members }: GroupMeta): Uint8Array {
  scratch.reset();
  scratch.u8(metaVersion(machine));
  writeMachineMeta(scratch, machine);
  writeLastProposal(scratch, machine.lastProposal);
  scratch.varint(members.length);
  for (const { id, voter, address } of members) {
    writeNode(scratch, id);
    writeFlag(scratch, voter);
    scratch.text(address);
  }
  scratch.varint(machine.deadlocks.length);
  for (const deadlock of machine.deadlocks) scratch.part(DEADLOCK, deadlock);
  scratch.varint(machine.deadlockLook);
  if (machine.level > 0) scratch.varint(machine.level);
  if (metaVersion(machine) >= DEBTLESS_META_VERSION) scratch.varint(machine.stateBytesMax);
  if (machine.tenantDebts !== undefined) writeDebts(scratch, machine.tenantDebts);
  return takeChecked();
}

function writeDebts(writer: ByteWriter, debts: readonly TenantDebt[]): void {
  writer.varint(debts.length);
  for (const { db, steps, atMs } of debts) {
    writeDb(writer, db);
    writer.number(steps);
    writer.number(atMs);
  }
}

function readDebts(reader: ByteReader): TenantDebt[] {
  const debts: TenantDebt[] = [];
  for (let left = reader.count(LEAST_DEBT_BYTES); left > 0; left -= 1) {
    debts.push({ db: readDb(reader), steps: reader.number(), atMs: reader.number() });
  }
  return debts;
}

function metaVersion({ level, stateBytesMax, tenantDebts }: MachineMeta): number {
  if (tenantDebts !== undefined) return META_VERSION;
  if (level === 0) return UNLEVELLED_META_VERSION;
  return stateBytesMax === 0 ? UNBOUNDED_META_VERSION : DEBTLESS_META_VERSION;
}

/** Decodes a group's metadata. Returns null if it is corrupt or has an unknown version. */
export function decodeGroupMeta(bytes: Uint8Array): GroupMeta | null {
  const reader = readChecked(bytes);
  if (reader === null) return null;
  const version = reader.u8();
  if (version < LONE_META_VERSION || version > META_VERSION) return null;
  const facts = readMachineMeta(reader);
  if (version === LONE_META_VERSION) {
    return reader.finished() ? { machine: { ...facts, ...NONE_YET }, members: [] } : null;
  }
  const lastProposal = readLastProposal(reader);
  const members = readMembers(reader);
  const ofQueues =
    version === QUEUELESS_META_VERSION
      ? NO_DEADLOCKS
      : { deadlocks: readDeadlocks(reader), deadlockLook: reader.varint() };
  const level = version >= UNBOUNDED_META_VERSION ? reader.varint() : 0;
  const stateBytesMax = version >= DEBTLESS_META_VERSION ? reader.varint() : 0;
  const debts = version === META_VERSION ? { tenantDebts: readDebts(reader) } : {};
  if (version >= UNBOUNDED_META_VERSION && level === 0) return null;
  if (version === DEBTLESS_META_VERSION && stateBytesMax === 0) return null;
  if (!reader.finished()) return null;
  const machine = { level, stateBytesMax, ...facts, lastProposal, ...ofQueues, ...debts };
  return { machine: withFingerprint(machine), members };
}

/** Moves the fingerprint from the end of the stored list to its own field. */
function withFingerprint(stored: MachineMeta): MachineMeta {
  if (stored.level < FINGERPRINT_LEVEL) return stored;
  const fingerprint = (stored.flushedBelow.at(-1) ?? 0) - FINGERPRINT_TAG;
  if (fingerprint < 0 || fingerprint >= 2 ** 32) return stored;
  return { ...stored, flushedBelow: stored.flushedBelow.slice(0, -1), fingerprint };
}

/** True if a later release wrote this metadata. */
export function isNewerMeta(bytes: Uint8Array): boolean {
  return (readChecked(bytes)?.u8() ?? 0) > META_VERSION;
}

/** Encodes metadata in version 1, which has no member list. */
export function encodeMachineMeta(meta: MachineMeta): Uint8Array {
  assert(meta.level === 0, "version 1 knows no feature levels");
  assert(meta.lastProposal === null, "version 1 names no proposals");
  assert(meta.deadlocks.length === 0, "version 1 knows no deadlocks");
  assert(meta.deadlockLook === 0, "nobody has looked for them");
  scratch.reset();
  scratch.u8(LONE_META_VERSION);
  writeMachineMeta(scratch, meta);
  return takeChecked();
}

/** The inverse of {@link encodeMachineMeta}. Returns null if the data is corrupt or has another version. */
export function decodeMachineMeta(bytes: Uint8Array): MachineMeta | null {
  const reader = readChecked(bytes);
  if (reader?.u8() !== LONE_META_VERSION) return null;
  const facts = readMachineMeta(reader);
  return reader.finished() ? { ...facts, ...NONE_YET } : null;
}

function readMembers(reader: ByteReader): Member[] {
  const members: Member[] = [];
  for (let left = reader.count(LEAST_MEMBER_BYTES); left > 0 && !reader.failed(); left--) {
    members.push({ id: readNode(reader), voter: readFlag(reader), address: reader.text() });
  }
  const distinct = new Set(members.map(({ id }) => id)).size === members.length;
  if (!distinct || members.length > MEMBERS_MAX) reader.fail();
  return members;
}

const DEADLOCK = (fields: RowFields, from: DeadlockRecord): DeadlockRecord => ({
  atMs: fields.number(from.atMs),
  db: fields.db(from.db),
  key: fields.text(from.key),
  cycle: fields.texts(from.cycle),
});

function readDeadlocks(reader: RowReader): DeadlockRecord[] {
  const deadlocks: DeadlockRecord[] = [];
  for (let left = reader.count(LEAST_DEADLOCK_BYTES); left > 0 && !reader.failed(); left--) {
    deadlocks.push(reader.part(DEADLOCK));
  }
  return deadlocks;
}

function writeMachineMeta(writer: ByteWriter, meta: MachineMeta): void {
  writer.number(meta.nowMs);
  writer.varint(meta.nextRow);
  writer.varint(meta.tokenEpoch);
  writer.varint(meta.tokenCounter);
  const list = [...meta.flushedBelow];
  if (meta.fingerprint !== undefined) list.push(FINGERPRINT_TAG + meta.fingerprint);
  writer.varint(list.length);
  for (const element of list) writer.varint(element);
  writer.varint(meta.scriptsFlushedBelow);
  writer.varint(meta.storedRows);
  writer.u32(meta.storedDigest);
}

function writeLastProposal(writer: ByteWriter, last: ProposalName | null): void {
  writeFlag(writer, last !== null);
  if (last === null) return;
  writeNode(writer, last.node);
  writer.varint(last.boot);
  writer.varint(last.number);
}

function readLastProposal(reader: ByteReader): ProposalName | null {
  if (!readFlag(reader)) return null;
  return { node: readNode(reader), boot: reader.varint(), number: reader.varint() };
}

function readMachineMeta(reader: ByteReader): Omit<MachineMeta, keyof typeof NONE_YET> {
  const nowMs = reader.number();
  const nextRow = reader.varint();
  const tokenEpoch = reader.varint();
  const tokenCounter = reader.varint();
  const count = reader.count(1);
  const flushedBelow: number[] = [];
  for (let index = 0; index < count; index++) flushedBelow.push(reader.varint());
  const scriptsFlushedBelow = reader.varint();
  const storedRows = reader.varint();
  const storedDigest = reader.u32();
  return {
    nowMs,
    nextRow,
    tokenEpoch,
    tokenCounter,
    flushedBelow,
    scriptsFlushedBelow,
    storedRows,
    storedDigest,
  };
}

/** True if an encoded row or metadata value has a valid checksum. */
export function isIntact(bytes: Uint8Array): boolean {
  const end = bytes.length - CHECK_BYTES;
  return end >= 0 && new ByteReader(bytes.subarray(end)).u32() === crc32c(bytes, 0, end);
}

function takeChecked(): Uint8Array {
  scratch.check(0);
  return scratch.take();
}

/** Verifies the trailing checksum. Returns a reader for the bytes before it, or null on a mismatch. */
function readChecked(bytes: Uint8Array): RowReader | null {
  if (!isIntact(bytes)) return null;
  return new RowReader(bytes.subarray(0, bytes.length - CHECK_BYTES));
}
