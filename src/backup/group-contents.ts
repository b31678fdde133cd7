/** Reads the snapshot of one group without building a state machine. */
import type { KeySlots } from "../base/slots/key-slots.ts";
import { TENANTS_DATABASE, USERS_DATABASE } from "../base/limits.ts";
import type { DocumentName } from "../machine/checkpoint/documents.ts";
import { FEATURE_LEVEL } from "../machine/feature-level.ts";
import { Hash } from "../machine/keyspace/hash.ts";
import { isItemRow } from "../machine/keyspace/item.ts";
import { decodeOwnership, foundingOwnership } from "../machine/moves/ownership.ts";
import type { PacketRow } from "../machine/moves/packet.ts";
import { isRecordDatabase, isTenantDatabase } from "../machine/namespace.ts";
import type { ClusterRecord } from "../machine/access/records.ts";
import { COMMON } from "../machine/script/script-cache.ts";
import type { MachineMeta, StateRow } from "../machine/checkpoint/state.ts";
import { decodeGroupMeta, decodeStateRow, isStringRow } from "../wire/state-codec.ts";
import type { ClusterCopy, CopiedGroup, GroupSnapshot } from "./copy.ts";
import { CopyError, damagedGroup } from "./copy.ts";

export class GroupContents {
  readonly meta: MachineMeta;
  readonly members: ClusterCopy["members"];
  readonly head: CopiedGroup;
  readonly slots: KeySlots;
  readonly documents = new Map<DocumentName, string>();
  readonly users = new Map<string, ClusterRecord>();
  readonly tenants = new Map<string, ClusterRecord>();
  readonly scripts: ClusterCopy["scripts"][number][] = [];
  readonly #snapshot: GroupSnapshot;

  /** Throws {@link CopyError}. */
  constructor(snapshot: GroupSnapshot, foundingGroups: number) {
    const { id, appliedIndex, wallMs } = snapshot;
    this.#snapshot = snapshot;
    const decoded = decodeGroupMeta(snapshot.meta);
    if (decoded === null) throw this.#damaged("its metadata cannot be read");
    const { machine: meta, members } = decoded;
    this.members = members;
    checkLevel(meta.level);
    this.meta = meta;
    let count = 0;
    for (const { bytes } of snapshot.rows) {
      count += 1;
      // Most rows are string keys, which this pass does not need.
      if (bytes === null || !isStringRow(bytes)) this.#collect(this.#decode(bytes));
    }
    if (count !== meta.storedRows) {
      throw this.#damaged(`it has ${count} rows instead of ${meta.storedRows}`);
    }
    const { facts, slots } =
      decodeOwnership(this.documents.get("ownership") ?? "") ??
      foundingOwnership(id, foundingGroups);
    this.slots = slots;
    const { tokenEpoch, tokenCounter, nextRow } = meta;
    const level = snapshot.oldLevel ?? meta.level;
    const lockVersion = appliedIndex + facts.versionBase;
    this.head = { id, appliedIndex, wallMs, level, tokenEpoch, tokenCounter, nextRow, lockVersion };
  }

  /** Yields the rows that a slot move would carry. Throws {@link CopyError}. */
  *rows(needsStrings = true): Generator<PacketRow> {
    for (const { bytes } of this.#snapshot.rows) {
      if (!needsStrings && bytes !== null && isStringRow(bytes)) continue;
      const row = this.#decode(bytes);
      if (!isPacketRow(row) || this.#isFlushed(row)) continue;
      if (row.kind === "session" || !isRecordDatabase(row.db)) yield row;
    }
  }

  #collect(row: StateRow): void {
    if (row.kind === "document") {
      this.documents.set(row.name, row.text);
    } else if (row.kind === "script" || row.kind === "tenant-script") {
      const { sha, body, loaded } = row;
      const owner = row.kind === "script" ? COMMON : row.owner;
      if (row.row >= this.meta.scriptsFlushedBelow) this.scripts.push({ sha, body, owner, loaded });
    } else if (row.kind === "content" && isRecordDatabase(row.db) && !this.#isFlushed(row)) {
      const fields = Hash.from(row.texts)?.fields;
      if (fields === undefined) throw this.#damaged("a user or tenant cannot be read");
      if (row.db === USERS_DATABASE) this.users.set(row.key, fields);
      if (row.db !== TENANTS_DATABASE) return;
      const db = Number(fields.get("database"));
      if (!Number.isInteger(db) || !isTenantDatabase(db))
        throw this.#damaged("a tenant has no valid database");
      this.tenants.set(row.key, fields);
    }
  }

  /** A checkpoint keeps the keys and holders of a flushed database for a while, see `keyspace/leftovers.ts`. */
  #isFlushed(row: PacketRow): boolean {
    if (!isItemRow(row) && row.kind !== "holder") return false;
    return row.row < (this.meta.flushedBelow[row.db] ?? 0);
  }

  #decode(bytes: Uint8Array | null): StateRow {
    const row = bytes === null ? null : decodeStateRow(bytes);
    if (row === null) throw this.#damaged("a row cannot be read");
    return row;
  }

  #damaged(reason: string): CopyError {
    return damagedGroup(this.#snapshot.id, reason);
  }
}

/** Throws {@link CopyError} if this release cannot interpret data of the feature level. */
export function checkLevel(level: number, supported = FEATURE_LEVEL): void {
  if (level <= supported) return;
  throw new CopyError(
    `the data is from a newer release: it has feature level ${level}, and this release of ` +
      `Paxlock supports levels up to ${supported}; use the release that wrote it, or a later one`,
  );
}

function isPacketRow(row: StateRow): row is PacketRow {
  return row.kind === "session" || "db" in row;
}
