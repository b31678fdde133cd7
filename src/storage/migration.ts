/**
 * Converts the `data.mdb` of a data directory in format 2 or 3 to a state file.
 *
 * The old file is replaced only after the new file is complete and records this start. An interrupted
 * migration starts again from the beginning.
 */
import { GROUPS_MAX } from "../base/limits.ts";
import { decodeStateRow } from "../wire/state-codec.ts";
import {
  checkpointRow,
  decodeCheckpoint,
  decodePeer,
  peerRow,
  rowsTable,
  type Side,
} from "./format.ts";
import { readLmdb } from "./lmdb-reader.ts";
import { StateDamage } from "./state-rows.ts";
import type { Transaction } from "./state-transaction.ts";

const ROWS_TABLE = /^rows-(\d+)-([01])$/;

/** The LMDB keys of the directory's metadata, indexed by their new row IDs. */
const FOLDER_KEYS = ["meta", "boot", "log"];

/** Copies the contents of a `data.mdb` into a transaction. Throws {@link StateDamage}. */
export function migrate(path: string, transaction: Transaction): void {
  const values = new Map<number, Uint8Array>();
  let [lastTable, lastRow] = [0, 0];
  readLmdb(path, (name, key, value) => {
    const place = ROWS_TABLE.exec(name);
    if (place === null) {
      const row = valueRow(name, key, value);
      if (row !== null) values.set(row, Uint8Array.from(value));
      return;
    }
    const group = Number(place[1]);
    const table = rowsTable({ group, side: Number(place[2]) as Side });
    const row = decodeStateRow(value)?.row ?? -1;
    const isNext = table !== lastTable || row > lastRow;
    if (
      group >= GROUPS_MAX ||
      key.length !== 8 ||
      Number(key.readBigUInt64BE()) !== row ||
      !isNext
    ) {
      throw new StateDamage(`a row of group ${group} is damaged`);
    }
    transaction.row(table, { row, bytes: value, start: 0, end: value.length });
    [lastTable, lastRow] = [table, row];
  });
  for (const row of [...values.keys()].sort((a, b) => a - b)) {
    transaction.value(row, values.get(row) ?? new Uint8Array(0));
  }
}

/** Returns the row ID for a value of directory or group metadata, or null if Paxlock did not write the value. */
function valueRow(table: string, key: Buffer, value: Buffer): number | null {
  if (table === "groups")
    return checkpointRow(decodeCheckpoint(value)?.head.group ?? key.readUInt16BE());
  if (table !== "folder") return null;
  const name = key.toString("latin1");
  if (name.startsWith("peer")) return peerRow(decodePeer(value)?.node ?? key.readUInt16BE(4));
  return FOLDER_KEYS.includes(name) ? FOLDER_KEYS.indexOf(name) : null;
}
