/**
 * The format of a data directory's state tables. `README.md` lists the files, which only their owner can
 * read.
 *
 * | table | row | bytes |
 * |---|---|---|
 * | 0 | 0: identity | format:varint clusterId:text nodeId:varint groups:varint createdBy:text incarnation:text initialMembers:text check |
 * | 0 | 1: starts | number:varint check |
 * | 0 | 2: log | firstSegment:varint firstSequence:varint lastSequence:varint check |
 * | 0 | 2^16 + node: peer | node:varint incarnation:text boot:varint session:text check |
 * | 0 | 2^17 + group: checkpoint | version:u8 (2) group:varint appliedIndex:varint cutThrough:varint side:varint check meta |
 * | 0 | 2^18 + group: drop mark | group:varint promised:varint through:varint check |
 * | 0 | 2^19 + node: peer's log end | logEnd:varint check |
 * | 1 + 2 × group + side | as the machine chose | a state row, as given |
 *
 * Each `check` is the CRC-32C of the preceding bytes. A checkpoint's metadata and rows have their own
 * checksums (`wire/state-codec.ts`).
 *
 * Each group has two row tables, called *sides*, and its checkpoint names the active one. An incoming
 * snapshot is written to the inactive side and activated by a single transaction.
 *
 * The `log` row lists what recovery must find: all segments from `firstSegment` on, and all commits from
 * `firstSequence` to `lastSequence`. Older segments are left over from an interrupted deletion.
 *
 * Format 5 is format 4 with drop marks. The transaction that stores the first mark also raises the format, because an
 * older release would ignore the mark and start the group again with an empty log.
 *
 * Formats 2 and 3 store the same rows in the LMDB file `data.mdb`, and are converted to format 4 at the first
 * start (`migration.ts`). Format 2 has no feature levels. Format 1 was never released and is rejected.
 */
import { ByteReader, ByteWriter } from "../base/encoding/bytes.ts";
import { crc32c } from "../base/encoding/crc32c.ts";
import type { GroupId, NodeId, LogIndex } from "../base/ids.ts";
import { GROUPS_MAX } from "../base/limits.ts";
import type { DropMark } from "../base/ports.ts";

/** The newest format that this version reads and writes. */
export const FOLDER_FORMAT = 5;

/** The format of a directory from which no replica has been deleted. */
const PLAIN_FORMAT = 4;

/** The oldest format that is read. */
const OLDEST_FORMAT = 2;

const CHECKPOINT_VERSION = 2;

const CHECK_BYTES = 4;

export const DATA_FILE = "state.plx";
/** Exists while a new node waits for its ID, see `node/auto-join.ts`. */
export const JOIN_FILE = "join-request";
/** The IDs of the peers that have a password, see `node/protected-peers.ts`. */
export const PROTECTED_PEERS_FILE = "protected-peers";
/** An operator creates one of these to allow one bootstrap, as `--bootstrap yes` or `--bootstrap restore` would. */
export const BOOTSTRAP_SIGNAL = "bootstrap.signal";
export const RESTORE_SIGNAL = "restore.signal";
/** Begins the name of the subdirectory in which a Kubernetes pod keeps the data of a removed node. */
export const SET_ASIDE_PREFIX = "removed-";
/** Files of formats 2 and 3. */
export const LMDB_FILE = "data.mdb";
export const LMDB_LOCK_FILE = "lock.mdb";

/** The identity of a data directory. Only the initial members can change, and only until the directory is used. */
export interface FolderMeta {
  /** Lower-case hex digits, drawn at random when the cluster is created. */
  readonly clusterId: string;
  readonly nodeId: NodeId;
  readonly groups: number;
  /** The Paxlock version that created the directory. */
  readonly createdBy: string;
  /** A random ID in lower-case hex, which distinguishes this directory from earlier ones of the same node. */
  readonly incarnation: string;
  /** `1=host:port,2=host:port…` of a new cluster; empty for a node that joins one or is alone. */
  readonly initialMembers: string;
}

/** Selects one of a group's two row tables. */
export type Side = 0 | 1;

/** The extent of the log: the segments and commits that must exist at startup. */
export interface LogHead {
  readonly firstSegment: number;
  readonly firstSequence: number;
  readonly lastSequence: number;
}

export const NEW_LOG: LogHead = { firstSegment: 1, firstSequence: 1, lastSequence: 0 };

/** The fields that precede the state machine's metadata in a stored checkpoint. */
export interface CheckpointHead {
  readonly group: GroupId;
  readonly appliedIndex: LogIndex;
  readonly cutThrough: LogIndex;
  /** The row table that holds the checkpoint's rows. */
  readonly side: Side;
}

/** The table of directory metadata, and its row IDs. */
export const FOLDER_TABLE = 0;
export const META_ROW = 0;
export const BOOT_ROW = 1;
export const LOG_ROW = 2;
const PEER_ROWS = 2 ** 16;
const CHECKPOINT_ROWS = 2 ** 17;
const DROP_ROWS = 2 ** 18;
const PEER_LOG_END_ROWS = 2 ** 19;
const PEER_IP_ROWS = 2 ** 20;

/** Returns the ID of the row that stores a peer's last start. */
export function peerRow(node: NodeId): number {
  return PEER_ROWS + node;
}

export function peerLogEndRow(node: NodeId): number {
  return PEER_LOG_END_ROWS + node;
}

export function peerIpRow(node: NodeId): number {
  return PEER_IP_ROWS + node;
}

/** True for a {@link peerRow}. */
export function isPeerRow(row: number): boolean {
  return row >= PEER_ROWS && row < CHECKPOINT_ROWS;
}

export function dropRow(group: GroupId): number {
  return DROP_ROWS + group;
}

export function checkpointRow(group: GroupId): number {
  return CHECKPOINT_ROWS + group;
}

/** Identifies a row table. */
export type RowsPlace = Pick<CheckpointHead, "group" | "side">;

export function rowsTable({ group, side }: RowsPlace): number {
  return 1 + 2 * group + side;
}

/** The inverse of {@link rowsTable}. */
export function groupOfTable(table: number): GroupId {
  return (table - 1) >> 1;
}

/** Encodes the identity of a directory, with the lowest format that can represent its contents. */
export function encodeFolderMeta(meta: FolderMeta, hasDropMarks = false): Uint8Array {
  const { clusterId, nodeId, groups, createdBy, incarnation, initialMembers } = meta;
  const format = hasDropMarks ? FOLDER_FORMAT : PLAIN_FORMAT;
  return checked(format, clusterId, nodeId, groups, createdBy, incarnation, initialMembers);
}

/** Encodes the fields, followed by their checksum. */
function checked(...fields: readonly (number | string)[]): Uint8Array {
  const writer = new ByteWriter(128);
  for (const field of fields) {
    if (typeof field === "number") writer.varint(field);
    else writer.text(field);
  }
  writer.check(0);
  return writer.take();
}

/** True if the bytes read so far are followed by a valid checksum and nothing else. */
function isChecked(reader: ByteReader, bytes: Uint8Array): boolean {
  const end = reader.position;
  const check = reader.u32();
  return reader.finished() && check === crc32c(bytes, 0, end);
}

export type DecodedFolderMeta =
  | { readonly kind: "meta"; readonly meta: FolderMeta }
  | { readonly kind: "newer" | "older"; readonly format: number };

/** Returns the identity, or only the format number if the format is unsupported. Returns null for damaged bytes. */
export function decodeFolderMeta(bytes: Uint8Array): DecodedFolderMeta | null {
  const reader = new ByteReader(bytes);
  const format = reader.varint();
  if (reader.failed() || format === 0) return null;
  // The layout of a newer format is unknown, so only its number is read.
  if (format > FOLDER_FORMAT) return { kind: "newer", format };
  const clusterId = reader.text();
  const nodeId = reader.varint();
  const groups = reader.varint();
  const createdBy = reader.text();
  if (format < OLDEST_FORMAT) return isChecked(reader, bytes) ? { kind: "older", format } : null;
  const incarnation = reader.text();
  const initialMembers = reader.text();
  if (!isChecked(reader, bytes) || groups > GROUPS_MAX) return null;
  const meta = { clusterId, nodeId, groups, createdBy, incarnation, initialMembers };
  return { kind: "meta", meta };
}

/** Encodes the boot counter, or the log end of a peer. */
export function encodeCounter(counter: number): Uint8Array {
  return checked(counter);
}

/** Returns null if the bytes are damaged. */
export function decodeCounter(bytes: Uint8Array): number | null {
  const reader = new ByteReader(bytes);
  const counter = reader.varint();
  return isChecked(reader, bytes) ? counter : null;
}

export function encodeLogHead(head: LogHead): Uint8Array {
  return checked(head.firstSegment, head.firstSequence, head.lastSequence);
}

/** Returns null if the bytes are damaged. */
export function decodeLogHead(bytes: Uint8Array): LogHead | null {
  const reader = new ByteReader(bytes);
  const firstSegment = reader.varint();
  const firstSequence = reader.varint();
  const lastSequence = reader.varint();
  return isChecked(reader, bytes) ? { firstSegment, firstSequence, lastSequence } : null;
}

/** A peer and its last known start. */
export interface Peer extends PeerStart {
  readonly node: NodeId;
}

/** Identifies one start of a peer with one data directory. */
export interface PeerStart {
  readonly incarnation: string;
  /** The peer's boot counter, or 0 if it is unknown. */
  readonly boot: number;
  /** The random ID of the peer's process, or an empty string if it is unknown. */
  readonly session: string;
  /** A log position that the peer is known to have reached, see `Storage.logEnd`. It is stored in a separate row. */
  readonly logEnd?: number;
  /** The peer's IP address on its last link. It has a separate row too. */
  readonly ip?: string;
}

export function encodeIp(ip: string): Uint8Array {
  return checked(ip);
}

/** Returns null if the bytes are damaged. */
export function decodeIp(bytes: Uint8Array): string | null {
  const reader = new ByteReader(bytes);
  const ip = reader.text();
  return isChecked(reader, bytes) ? ip : null;
}

export function encodePeer(peer: Peer): Uint8Array {
  return checked(peer.node, peer.incarnation, peer.boot, peer.session);
}

/** Returns null if the bytes are damaged. */
export function decodePeer(bytes: Uint8Array): Peer | null {
  const reader = new ByteReader(bytes);
  const node = reader.varint();
  const incarnation = reader.text();
  // Records from the earliest builds of this format have no boot counter or session.
  if (reader.remaining === CHECK_BYTES) {
    return isChecked(reader, bytes) ? { node, incarnation, boot: 0, session: "" } : null;
  }
  const boot = reader.varint();
  const session = reader.text();
  return isChecked(reader, bytes) ? { node, incarnation, boot, session } : null;
}

/** Appends a checkpoint's header. The caller appends the state machine's metadata to the same row. */
export function writeCheckpointHead(writer: ByteWriter, head: CheckpointHead): void {
  // The version is below 128, so its varint and u8 encodings are identical.
  writer.bytes(
    checked(CHECKPOINT_VERSION, head.group, head.appliedIndex, head.cutThrough, head.side),
  );
}

/** Returns a checkpoint's header and the state machine's metadata, or null if the header is damaged. */
export function decodeCheckpoint(
  bytes: Uint8Array,
): { readonly head: CheckpointHead; readonly meta: Uint8Array } | null {
  const reader = new ByteReader(bytes);
  const version = reader.u8();
  const group = reader.varint();
  const appliedIndex = reader.varint();
  const cutThrough = reader.varint();
  const side = reader.varint();
  const end = reader.position;
  const check = reader.u32();
  if (reader.failed() || version !== CHECKPOINT_VERSION) return null;
  if (check !== crc32c(bytes, 0, end)) return null;
  if (side !== 0 && side !== 1) return null;
  return { head: { group, appliedIndex, cutThrough, side }, meta: reader.bytes(reader.remaining) };
}

export function encodeDropMark({ group, promised, through }: DropMark): Uint8Array {
  return checked(group, promised, through);
}

/** Returns null if the bytes are damaged. */
export function decodeDropMark(bytes: Uint8Array): DropMark | null {
  const reader = new ByteReader(bytes);
  const group = reader.varint();
  const promised = reader.varint();
  const through = reader.varint();
  return isChecked(reader, bytes) ? { group, promised, through } : null;
}
