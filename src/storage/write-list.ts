/**
 * Encodes a state transaction for transfer from the main thread to the state thread.
 *
 * ```
 * list = sequence:ordered  (rows | SUSPECT:varint | REWRITTEN:varint  table:varint  damage:varint  rows:varint) …
 * rows = table:varint  first:varint  last:varint  rows:varint  size:varint  block
 * ```
 *
 * `wire/row-blocks.ts` defines the blocks; a block with zero rows clears its table. This format is never
 * written to disk, so it may change freely.
 */
import { assert } from "../base/assert.ts";
import { ByteReader, ByteWriter } from "../base/encoding/bytes.ts";
import type { DropMark, Rewritten, RowWrite } from "../base/ports.ts";
import { RowBlocks, rowsOfBlocks, type RowBlock } from "../wire/row-blocks.ts";
import {
  checkpointRow,
  dropRow,
  encodeCounter,
  encodeDropMark,
  encodeIp,
  encodeFolderMeta,
  encodeLogHead,
  encodePeer,
  FOLDER_TABLE,
  LOG_ROW,
  META_ROW,
  peerIpRow,
  peerLogEndRow,
  peerRow,
  rowsTable,
  writeCheckpointHead,
  type CheckpointHead,
  type FolderMeta,
  type LogHead,
  type Peer,
  type RowsPlace,
} from "./format.ts";
import type { StateFile } from "./state-file.ts";

const scratch = new ByteWriter();

/** Tags that no table has. They carry messages for `state-upkeep.ts`, and are not stored. */
const SUSPECT = 2 ** 20;
const REWRITTEN = SUSPECT + 1;

/** The parts of a durable transaction that matter for verification and repair. */
export interface ListNotes {
  /** The changes to the directory's metadata. The bytes are views of the list. */
  readonly values: RowWrite[];
  isSuspect: boolean;
  rewritten: (Rewritten & { readonly table: number }) | null;
}

/** Appends a request to verify the file now. */
export function listSuspicion(writer: ByteWriter): void {
  writer.varint(SUSPECT);
}

/** Appends the notice that this transaction completes the rewrite of a group. */
export function listRewritten(
  writer: ByteWriter,
  place: RowsPlace,
  { damage, rows }: Rewritten,
): void {
  for (const number of [REWRITTEN, rowsTable(place), damage, rows]) writer.varint(number);
}

/** Appends the extent of the log. */
export function listLogHead(writer: ByteWriter, head: LogHead): void {
  listTable(writer, FOLDER_TABLE, [{ row: LOG_ROW, bytes: encodeLogHead(head) }]);
}

/** Appends a peer's last known start and log end. */
export function listPeer(writer: ByteWriter, peer: Peer): void {
  const { node, logEnd, ip } = peer;
  listTable(writer, FOLDER_TABLE, [
    { row: peerRow(node), bytes: encodePeer(peer) },
    ...(logEnd === undefined ? [] : [{ row: peerLogEndRow(node), bytes: encodeCounter(logEnd) }]),
    ...(ip === undefined ? [] : [{ row: peerIpRow(node), bytes: encodeIp(ip) }]),
  ]);
}

/** Appends a checkpoint's header and metadata, without its rows. */
export function listCheckpoint(writer: ByteWriter, head: CheckpointHead, meta: Uint8Array): void {
  scratch.reset();
  writeCheckpointHead(scratch, head);
  scratch.bytes(meta);
  listTable(writer, FOLDER_TABLE, [{ row: checkpointRow(head.group), bytes: scratch.take() }]);
}

/** Appends row updates and deletions. */
export function listRows(writer: ByteWriter, place: RowsPlace, rows: Iterable<RowWrite>): void {
  listTable(writer, rowsTable(place), rows);
}

/** Appends the deletion of all rows in a table. */
export function listClear(writer: ByteWriter, place: RowsPlace): void {
  listBlock(writer, rowsTable(place), { first: 0, last: 0, rows: 0, bytes: new Uint8Array(0) });
}

/** Appends a drop mark, the removal of the group's checkpoint and rows, and the format that allows drop marks. */
export function listDrop(writer: ByteWriter, mark: DropMark, meta: FolderMeta): void {
  const { group } = mark;
  listTable(writer, FOLDER_TABLE, [
    { row: META_ROW, bytes: encodeFolderMeta(meta, true) },
    { row: checkpointRow(group), bytes: null },
    { row: dropRow(group), bytes: encodeDropMark(mark) },
  ]);
  listClear(writer, { group, side: 0 });
  listClear(writer, { group, side: 1 });
}

function listTable(writer: ByteWriter, table: number, rows: Iterable<RowWrite>): void {
  const blocks = rows instanceof RowBlocks ? rows : RowBlocks.of(rows, scratch);
  for (const block of blocks.finish()) listBlock(writer, table, block);
}

function listBlock(writer: ByteWriter, table: number, block: RowBlock): void {
  const { first, last, rows, bytes } = block;
  for (const number of [table, first, last, rows, bytes.length]) writer.varint(number);
  writer.bytes(bytes);
}

/** Returns the sequence number of the encoded transaction. */
export function sequenceOf(list: Uint8Array): number {
  return new ByteReader(list).ordered();
}

/** Appends the encoded transaction to the state file, and returns when it is durable. */
export function runWriteList(state: StateFile, list: Uint8Array): ListNotes {
  const notes: ListNotes = { values: [], isSuspect: false, rewritten: null };
  const reader = new ByteReader(list);
  assert(reader.ordered() === state.sequence + 1, "transactions come one after the other");
  state.append((transaction) => {
    while (reader.remaining > 0) {
      const table = reader.varint();
      if (table === SUSPECT) notes.isSuspect = true;
      else if (table === REWRITTEN) {
        notes.rewritten = {
          table: reader.varint(),
          damage: reader.varint(),
          rows: reader.varint(),
        };
      } else {
        const place = { first: reader.varint(), last: reader.varint(), rows: reader.varint() };
        const block = { ...place, bytes: reader.bytes(reader.varint()) };
        transaction.block(table, block);
        if (table === FOLDER_TABLE) notes.values.push(...rowsOfBlocks([block]));
      }
    }
  });
  return notes;
}
