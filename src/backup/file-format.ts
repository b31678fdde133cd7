/**
 * The backup file. Every later release must be able to read it.
 *
 * ```
 * file    = "PAXLOCKB"  version:u32  check:u32  header  (group | rows) …  trailer
 * frame   = kind:u8  size:u32  check:u32  payload  check:u32
 * header  = frame 1:  clusterId:text  foundingGroups:varint  level:varint  createdBy:text  address:text
 * group   = frame 2:  id:varint  appliedIndex:varint  wallMs:number  meta
 * rows    = frame 3:  id:varint  block
 * trailer = frame 4:  the number of earlier frames:varint
 * ```
 *
 * `meta` and the rows are those of a checkpoint (`wire/state-codec.ts`), and `wire/row-blocks.ts` defines a block. A
 * group's frame precedes its rows, and the rows of different groups may alternate. Each `check` is the CRC-32C of all
 * earlier bytes except the checks, so a missing or misplaced frame is detected too.
 *
 * Version 1 has every group and hash slot of the cluster. Version 2 has the same layout, and may lack some of them.
 */
import { ByteReader, ByteWriter, latin1 } from "../base/encoding/bytes.ts";
import { crc32c } from "../base/encoding/crc32c.ts";
import type { GroupId } from "../base/ids.ts";
import { GROUPS_MAX } from "../base/limits.ts";
import type { GroupSnapshot } from "./copy.ts";

export const MAGIC = "PAXLOCKB";
export const BACKUP_VERSION = { complete: 1, partial: 2 } as const;

export const CHECK_BYTES = 4;
export const FILE_HEAD_BYTES = MAGIC.length + 4;
export const FRAME_HEAD_BYTES = 5;

export const FRAME = { header: 1, group: 2, rows: 3, trailer: 4 } as const;

export interface BackupHeader {
  readonly clusterId: string;
  readonly foundingGroups: number;
  /** No group has a higher feature level. It tells an older release why it cannot decode the rows. */
  readonly level: number;
  /** The version of Paxlock that wrote the file. */
  readonly createdBy: string;
  /** The client address of the node from which the backup was taken. */
  readonly address: string;
}

type BackupGroup = Omit<GroupSnapshot, "rows">;

/** Each method returns the next bytes of the file. Call {@link begin} first and {@link end} last. */
export class BackupEncoder {
  #check = 0;
  #frames = 0;

  begin(
    { clusterId, foundingGroups, level, createdBy, address }: BackupHeader,
    isPartial = false,
  ): Uint8Array {
    const file = new ByteWriter();
    file.bytes(Uint8Array.from(MAGIC, (letter) => letter.charCodeAt(0)));
    file.u32(isPartial ? BACKUP_VERSION.partial : BACKUP_VERSION.complete);
    this.#appendCheck(file, 0);
    const header = this.#frame(FRAME.header, (writer) => {
      writer.text(clusterId);
      writer.varint(foundingGroups);
      writer.varint(level);
      writer.text(createdBy);
      writer.text(address);
    });
    file.bytes(header);
    return file.written();
  }

  group({ id, appliedIndex, wallMs, meta }: BackupGroup): Uint8Array {
    return this.#frame(FRAME.group, (writer) => {
      writer.varint(id);
      writer.varint(appliedIndex);
      writer.number(wallMs);
      writer.bytes(meta);
    });
  }

  /** `block` is a result of `encodeBlock`. */
  rows(id: GroupId, block: Uint8Array): Uint8Array {
    return this.#frame(FRAME.rows, (writer) => {
      writer.varint(id);
      writer.bytes(block);
    });
  }

  end(): Uint8Array {
    return this.#frame(FRAME.trailer, (writer) => writer.varint(this.#frames));
  }

  #frame(kind: number, writePayload: (writer: ByteWriter) => void): Uint8Array {
    const payload = new ByteWriter();
    writePayload(payload);
    const frame = new ByteWriter(FRAME_HEAD_BYTES + payload.length + 2 * CHECK_BYTES);
    frame.u8(kind);
    frame.u32(payload.length);
    this.#appendCheck(frame, 0);
    frame.bytes(payload.written());
    this.#appendCheck(frame, FRAME_HEAD_BYTES + CHECK_BYTES);
    this.#frames += 1;
    return frame.written();
  }

  #appendCheck(writer: ByteWriter, start: number): void {
    this.#check = crc32c(writer.buffer(), start, writer.length, this.#check);
    writer.u32(this.#check);
  }
}

/** True if the bytes are the beginning of a backup file, or the whole file is shorter than its magic. */
export function beginsLikeBackup(bytes: Uint8Array): boolean {
  return MAGIC.startsWith(latin1(bytes, 0, Math.min(bytes.length, MAGIC.length)));
}

/** Returns null if the payload is malformed. */
export function decodeHeader(payload: Uint8Array): BackupHeader | null {
  const reader = new ByteReader(payload);
  const clusterId = reader.text();
  const foundingGroups = reader.varint();
  const level = reader.varint();
  const createdBy = reader.text();
  const address = reader.text();
  const isValid = reader.finished() && foundingGroups >= 1 && foundingGroups <= GROUPS_MAX;
  return isValid ? { clusterId, foundingGroups, level, createdBy, address } : null;
}

/** Returns null if the payload is malformed. */
export function decodeGroup(payload: Uint8Array): BackupGroup | null {
  const reader = new ByteReader(payload);
  const id = reader.varint();
  const appliedIndex = reader.varint();
  const wallMs = reader.number();
  const meta = reader.bytes(reader.remaining);
  return reader.failed() || id >= GROUPS_MAX ? null : { id, appliedIndex, wallMs, meta };
}
