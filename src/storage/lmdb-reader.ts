/**
 * Reads the LMDB data file of a data directory in format 2 or 3 (LMDB data version 2, little endian).
 *
 * ```
 * page     = number:u64  transaction:u64  pad:u16  flags:u16  lower:u16 upper:u16   24 bytes
 *            then, in a branch or a leaf, places of nodes:u16 × lower / 2, counted from byte 24
 * node     = size:u32  flags:u16  keySize:u16  key  value
 *            in a branch size and flags are the number of the page below
 * large    = a node's value where its flags say so: page:u64  …        the value follows that page's head
 * table    = pad:u32  flags:u16  depth:u16  branches:u64  leaves:u64  large:u64  entries:u64  root:u64
 * pages 0 and 1 = page  magic:u32  version:u32  address:u64  mapSize:u64  table × 2  lastPage:u64  transaction:u64
 * ```
 *
 * Of pages 0 and 1, the one with the higher transaction number is current. The `pad` field of its first table
 * holds the page size, and its second table lists all named tables. The caller must validate the keys and
 * values.
 */
import { readSync } from "node:fs";
import { withFile } from "./rewrite.ts";
import { readWhole, StateDamage } from "./state-rows.ts";

const MAGIC = 0xbeefc0de;
const VERSION = 2;
const PAGE_HEAD_BYTES = 24;
const NODE_HEAD_BYTES = 8;
const META_BYTES = 160;
const PAGE_SIZE_PLACE = 48;
const TABLES_PLACE = 96;
const TRANSACTION_PLACE = 152;

const BRANCH = 0x01;
const LEAF = 0x02;
const LARGE_VALUE = 0x01;
const TABLE_VALUE = 0x02;

/** LMDB uses the page size of the kernel on which the file was created. */
const PAGE_BYTES: ReadonlySet<number> = new Set([4096, 8192, 16384, 32768, 65536]);

/** Called for each value of a table, in key order. */
export type LmdbVisitor = (table: string, key: Buffer, value: Buffer) => void;

/** True if the file has LMDB's magic number. */
export function isLmdb(path: string): boolean {
  const magic = Buffer.alloc(4);
  withFile(path, "r", (file) => readSync(file, magic, { position: PAGE_HEAD_BYTES }));
  return magic.readUInt32LE() === MAGIC;
}

/** Visits all tables of a file that no process writes to. Throws {@link StateDamage}. */
export function readLmdb(path: string, visit: LmdbVisitor): void {
  withFile(path, "r", (file) => {
    const first = read(file, 0, META_BYTES);
    const pageBytes = first.readUInt32LE(PAGE_SIZE_PLACE);
    if (!PAGE_BYTES.has(pageBytes)) throw damaged(0);
    const second = read(file, pageBytes, META_BYTES);
    [first, second].forEach((meta, place) => {
      const isMeta =
        numberAt(meta, 0) === place &&
        meta.readUInt32LE(PAGE_HEAD_BYTES) === MAGIC &&
        meta.readUInt16LE(PAGE_HEAD_BYTES + 4) === VERSION;
      if (!isMeta) throw damaged(place);
    });
    const ahead = numberAt(first, TRANSACTION_PLACE) - numberAt(second, TRANSACTION_PLACE);
    // Transactions alternate between the two meta pages.
    if (Math.abs(ahead) > 1) throw damaged(0);
    readTable({ file, pageBytes, visit }, "", (ahead > 0 ? first : second).subarray(TABLES_PLACE));
  });
}

interface Source {
  readonly file: number;
  readonly pageBytes: number;
  readonly visit: LmdbVisitor;
}

function readTable(source: Source, name: string, table: Buffer): void {
  const { file, pageBytes, visit } = source;
  const depth = table.readUInt16LE(6);
  let missing = numberAt(table, 32);
  const readPage = (number: number, level: number): void => {
    const page = read(file, number * pageBytes, pageBytes);
    const isLeaf = level === depth;
    const kind = page.readUInt16LE(18) & (BRANCH | LEAF);
    if (numberAt(page, 0) !== number || kind !== (isLeaf ? LEAF : BRANCH)) throw damaged(number);
    const places = page.subarray(PAGE_HEAD_BYTES, PAGE_HEAD_BYTES + page.readUInt16LE(20));
    for (let place = 0; place < places.length; place += 2) {
      const node = page.subarray(PAGE_HEAD_BYTES + places.readUInt16LE(place));
      const [size, flags] = [node.readUInt32LE(0), node.readUInt16LE(4)];
      if (!isLeaf) {
        readPage(size + flags * 2 ** 32, level + 1);
        continue;
      }
      if (missing === 0) throw damaged(number);
      missing -= 1;
      const start = NODE_HEAD_BYTES + node.readUInt16LE(6);
      const key = node.subarray(NODE_HEAD_BYTES, start);
      const value = node.subarray(start, start + size);
      if ((flags & LARGE_VALUE) !== 0) {
        const position = numberAt(node, start) * pageBytes + PAGE_HEAD_BYTES;
        visit(name, key, read(file, position, size));
      } else if ((flags & TABLE_VALUE) !== 0) {
        // The lmdb package terminates some table names with NUL.
        readTable(source, key.toString("latin1").replace("\0", ""), value);
      } else {
        visit(name, key, value);
      }
    }
  };
  try {
    if (missing > 0) readPage(numberAt(table, 40), 1);
  } catch (thrown) {
    if (thrown instanceof RangeError) throw new StateDamage("a page is damaged");
    throw thrown;
  }
  if (missing > 0) throw new StateDamage("a page is damaged");
}

function read(file: number, position: number, length: number): Buffer {
  return Buffer.from(readWhole(file, position, length).buffer);
}

/** Reads a u64. Values above 2^53 are rounded, but occur only in damaged pages. */
function numberAt(bytes: Buffer, at: number): number {
  return bytes.readUInt32LE(at) + bytes.readUInt32LE(at + 4) * 2 ** 32;
}

function damaged(page: number): StateDamage {
  return new StateDamage(`page ${page} is damaged`);
}
