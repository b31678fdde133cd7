/** Decodes and verifies a backup file as its bytes arrive. `file-format.ts` defines the format. */
import { ByteReader } from "../base/encoding/bytes.ts";
import { crc32c } from "../base/encoding/crc32c.ts";
import type { GroupId } from "../base/ids.ts";
import type { Hashes } from "../base/ports.ts";
import type { NewFrozenMachine } from "../machine/frozen-machine.ts";
import { rowsOfBlocks } from "../wire/row-blocks.ts";
import { buildCopy } from "./build-copy.ts";
import type { ClusterCopy, GroupSnapshot } from "./copy.ts";
import { CopyError, isPartial } from "./copy.ts";
import type { BackupHeader } from "./file-format.ts";
import {
  BACKUP_VERSION,
  beginsLikeBackup,
  CHECK_BYTES,
  decodeGroup,
  decodeHeader,
  FILE_HEAD_BYTES,
  FRAME,
  FRAME_HEAD_BYTES,
  MAGIC,
} from "./file-format.ts";
import { checkLevel } from "./group-contents.ts";
import { migrateSnapshot } from "./migrate.ts";

/** Far above the largest frame that a backup has. It limits what a crafted file can make the reader allocate. */
const FRAME_BYTES_MAX = 256 * 1024 * 1024;

interface StoredGroup {
  readonly snapshot: GroupSnapshot;
  readonly blocks: { readonly first: 0; readonly bytes: Uint8Array }[];
}

/** Keeps the rows in their encoded form, so it needs about as much memory as the file is long. */
export class BackupReader {
  readonly #hashes: Hashes;
  readonly #frozenMachines: (foundingGroups: number) => NewFrozenMachine;
  readonly #groups = new Map<GroupId, StoredGroup>();
  #header: BackupHeader | null = null;
  /** The section that is being read, followed by its check. */
  #section = new Uint8Array(FILE_HEAD_BYTES + CHECK_BYTES);
  /** The section being read. For a frame payload, this is the frame type. */
  #expected: "file head" | "frame head" | "nothing" | number = "file head";
  #filled = 0;
  /** The position of the section in the file. */
  #position = 0;
  #check = 0;
  #frames = 0;
  #version = 0;

  constructor(frozenMachines: (foundingGroups: number) => NewFrozenMachine, hashes: Hashes) {
    this.#frozenMachines = frozenMachines;
    this.#hashes = hashes;
  }

  /** Takes the next bytes of the file. Throws {@link CopyError}. */
  push(bytes: Uint8Array): void {
    for (let start = 0; start < bytes.length;) {
      if (this.#expected === "nothing") throw this.#damaged("other data follows its end");
      const part = bytes.subarray(start, start + this.#section.length - this.#filled);
      this.#section.set(part, this.#filled);
      this.#filled += part.length;
      start += part.length;
      if (this.#position === 0 && !beginsLikeBackup(this.#section.subarray(0, this.#filled))) {
        throw new CopyError(
          "this is not a Paxlock backup; if it is encrypted, archived or compressed with another " +
            "program than gzip, unpack it first",
        );
      }
      if (this.#filled === this.#section.length) this.#takeSection();
    }
  }

  /** Call this at the end of the file. Throws {@link CopyError}. */
  finish(): ClusterCopy {
    const size = this.#position + this.#filled;
    if (size === 0) throw new CopyError("the backup is empty");
    if (this.#expected !== "nothing" || this.#header === null) {
      throw new CopyError(`the backup is incomplete: it is cut off after ${size} bytes`);
    }
    const newFrozen = this.#frozenMachines(this.#header.foundingGroups);
    const snapshots = [...this.#groups.values()].map(({ snapshot }) =>
      migrateSnapshot(snapshot, newFrozen),
    );
    const copy = buildCopy({ ...this.#header, snapshots }, this.#hashes);
    if (!isPartial(copy) || this.#version === BACKUP_VERSION.partial) return copy;
    throw new CopyError("the backup is incomplete: it lacks some groups or hash slots");
  }

  #takeSection(): void {
    const bytes = this.#section.subarray(0, -CHECK_BYTES);
    this.#check = crc32c(bytes, 0, bytes.length, this.#check);
    if (new ByteReader(this.#section.subarray(-CHECK_BYTES)).u32() !== this.#check) {
      throw this.#damaged("a checksum does not match");
    }
    const expected = this.#expected;
    let size = FRAME_HEAD_BYTES;
    this.#expected = "frame head";
    if (expected === "file head") {
      this.#version = new ByteReader(bytes.subarray(MAGIC.length)).u32();
      checkVersion(this.#version);
    } else if (expected === "frame head") {
      const reader = new ByteReader(bytes);
      this.#expected = reader.u8();
      size = reader.u32();
      if (size > FRAME_BYTES_MAX) throw this.#damaged("a frame is too large");
    } else if (!this.#takeFrame(Number(expected), bytes)) {
      throw this.#damaged("a frame is malformed or out of order");
    }
    this.#position += this.#section.length;
    this.#section = new Uint8Array(size + CHECK_BYTES);
    this.#filled = 0;
  }

  /** Returns false if the frame is invalid. */
  #takeFrame(kind: number, payload: Uint8Array): boolean {
    const earlier = this.#frames;
    this.#frames += 1;
    if ((kind === FRAME.header) !== (earlier === 0)) return false;
    const reader = new ByteReader(payload);
    switch (kind) {
      case FRAME.header:
        this.#header = decodeHeader(payload);
        checkLevel(this.#header?.level ?? 0);
        return this.#header !== null;
      case FRAME.group: {
        const group = decodeGroup(payload);
        if (group === null || this.#groups.has(group.id)) return false;
        const blocks: StoredGroup["blocks"] = [];
        const rows = { [Symbol.iterator]: () => rowsOfBlocks(blocks) };
        this.#groups.set(group.id, { snapshot: { ...group, rows }, blocks });
        return true;
      }
      case FRAME.rows: {
        const group = this.#groups.get(reader.varint());
        group?.blocks.push({ first: 0, bytes: reader.bytes(reader.remaining) });
        return group !== undefined && reader.finished();
      }
      case FRAME.trailer:
        this.#expected = "nothing";
        return reader.varint() === earlier && reader.finished();
      default:
        return false;
    }
  }

  #damaged(reason: string): CopyError {
    return new CopyError(`the backup is damaged at byte ${this.#position}: ${reason}`);
  }
}

function checkVersion(version: number): void {
  if (version <= BACKUP_VERSION.partial) return;
  throw new CopyError(
    `the backup is from a newer release: it has format ${version}, and this release of Paxlock ` +
      `reads formats up to ${BACKUP_VERSION.partial}; use the release that wrote it, or a later one`,
  );
}
