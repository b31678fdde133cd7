/**
 * Operations as bytes, for ever: an old log must replay alike under every later version.
 *
 * ```
 * operation = code:u8  the fields of its kind in the order of its interface
 * ```
 * The primitives are those of `base/bytes.ts`; texts are latin-1, lists are a count and their items,
 * a choice of words is its place in a list below.
 *
 * When you add an operation: a row with a code never used before (a kind without a row does not
 * compile), a sample in the golden test. Never change or reuse a code, or the order of a word list;
 * append to a list only.
 */
import { assert } from "../base/assert.ts";
import type { ByteReader, ByteWriter } from "../base/bytes.ts";
import { STATE_DATABASES } from "../base/limits.ts";
import type {
  DatabaseOperation,
  KeysOperation,
  Operation,
  WatchedKey,
} from "../machine/operation.ts";
import { evalOperation } from "../machine/operation.ts";
import {
  readFlag,
  readFlags,
  readOptionalText,
  readTexts,
  readWord,
  writeFlag,
  writeFlags,
  writeOptionalText,
  writeTexts,
  writeWord,
} from "../base/fields.ts";
import { LOCK_ROWS } from "./lock-operation-codec.ts";
import type { OperationOf, Row } from "./operation-row.ts";
import { keyRow, readDb, writeDb } from "./operation-row.ts";

const EXPIRE_MODES = ["none", "keep", "after", "at"] as const;
const VALUE_CONDITIONS = ["always", "nx", "xx", "ifeq", "ifne"] as const;
const DELETE_CONDITIONS = ["always", "ifeq", "ifne"] as const;
const EXPIRE_CONDITIONS = ["always", "nx", "xx", "gt", "lt", "xx-lt"] as const;
const EXPIRE_STARTS = ["after", "at"] as const;
const SET_ANSWERS = ["status", "old", "integer"] as const;
const TIME_UNITS = ["s", "ms"] as const;

/** The code of what has operations of its own. */
const TRANSACTION = 56;

const ROWS: { readonly [Kind in Operation["kind"]]: Row<OperationOf<Kind>> } = {
  set: {
    code: 1,
    write(writer, operation) {
      writeDb(writer, operation.db);
      writer.text(operation.key);
      writer.text(operation.value);
      writeWord(writer, VALUE_CONDITIONS, operation.when);
      writer.text(operation.compare);
      writeWord(writer, EXPIRE_MODES, operation.expireMode);
      writer.number(operation.expireMs);
      writeWord(writer, SET_ANSWERS, operation.answer);
    },
    read(reader) {
      return {
        kind: "set",
        db: readDb(reader),
        key: reader.text(),
        value: reader.text(),
        when: readWord(reader, VALUE_CONDITIONS),
        compare: reader.text(),
        expireMode: readWord(reader, EXPIRE_MODES),
        expireMs: reader.number(),
        answer: readWord(reader, SET_ANSWERS),
      };
    },
  },
  eval: {
    code: 2,
    write(writer, operation) {
      writeDb(writer, operation.db);
      writer.text(operation.sha);
      writeOptionalText(writer, operation.body);
      writeTexts(writer, operation.keys);
      writeTexts(writer, operation.args);
      const { readOnly, access, confinedTo } = operation;
      // A script whose user may do everything ends with one flag, as before there were users.
      writeFlags(writer, [readOnly, access !== undefined, confinedTo !== undefined]);
      if (access !== undefined) writer.text(access);
      if (confinedTo === undefined) return;
      writer.varint(confinedTo.length);
      for (const slot of confinedTo) writer.varint(slot);
    },
    read(reader) {
      const db = readDb(reader);
      const sha = reader.text();
      const body = readOptionalText(reader);
      const keys = readTexts(reader);
      const args = readTexts(reader);
      const [readOnly = false, hasAccess = false, isConfined = false] = readFlags(reader, 3);
      const access = hasAccess ? reader.text() : undefined;
      const confinedTo = isConfined
        ? Array.from({ length: reader.count(1) }, () => reader.varint())
        : undefined;
      return evalOperation({ db, sha, body, keys, args, readOnly, access, confinedTo });
    },
  },
  delete: keysRow("delete", 3),
  getex: {
    code: 4,
    write(writer, operation) {
      writeDb(writer, operation.db);
      writer.text(operation.key);
      writeWord(writer, EXPIRE_MODES, operation.expireMode);
      writer.number(operation.expireMs);
    },
    read(reader) {
      return {
        kind: "getex",
        db: readDb(reader),
        key: reader.text(),
        expireMode: readWord(reader, EXPIRE_MODES),
        expireMs: reader.number(),
      };
    },
  },
  mset: {
    code: 5,
    write(writer, operation) {
      assert(operation.keys.length === operation.values.length, "mset has a value for each key");
      writeDb(writer, operation.db);
      writeTexts(writer, operation.keys);
      writeTexts(writer, operation.values);
      writeFlag(writer, operation.onlyIfNone);
    },
    read(reader) {
      const operation = {
        kind: "mset",
        db: readDb(reader),
        keys: readTexts(reader),
        values: readTexts(reader),
        onlyIfNone: readFlag(reader),
      } as const;
      if (operation.keys.length !== operation.values.length) reader.fail();
      return operation;
    },
  },
  increment: {
    code: 6,
    write(writer, operation) {
      writeDb(writer, operation.db);
      writer.text(operation.key);
      writer.i64(operation.by);
    },
    read(reader) {
      return { kind: "increment", db: readDb(reader), key: reader.text(), by: reader.i64() };
    },
  },
  expire: {
    code: 7,
    write(writer, operation) {
      writeDb(writer, operation.db);
      writer.text(operation.key);
      writeWord(writer, EXPIRE_STARTS, operation.expireMode);
      writer.number(operation.expireMs);
      writeWord(writer, EXPIRE_CONDITIONS, operation.condition);
    },
    read(reader) {
      return {
        kind: "expire",
        db: readDb(reader),
        key: reader.text(),
        expireMode: readWord(reader, EXPIRE_STARTS),
        expireMs: reader.number(),
        condition: readWord(reader, EXPIRE_CONDITIONS),
      };
    },
  },
  delex: {
    code: 8,
    write(writer, operation) {
      writeDb(writer, operation.db);
      writer.text(operation.key);
      writeWord(writer, DELETE_CONDITIONS, operation.when);
      writer.text(operation.compare);
    },
    read(reader) {
      return {
        kind: "delex",
        db: readDb(reader),
        key: reader.text(),
        when: readWord(reader, DELETE_CONDITIONS),
        compare: reader.text(),
      };
    },
  },
  rename: {
    code: 9,
    write(writer, operation) {
      writeDb(writer, operation.db);
      writer.text(operation.key);
      writer.text(operation.newKey);
      writeFlag(writer, operation.onlyIfNone);
    },
    read(reader) {
      return {
        kind: "rename",
        db: readDb(reader),
        key: reader.text(),
        newKey: reader.text(),
        onlyIfNone: readFlag(reader),
      };
    },
  },
  copy: {
    code: 10,
    write(writer, operation) {
      writeDb(writer, operation.db);
      writer.text(operation.key);
      writeDb(writer, operation.newDb);
      writer.text(operation.newKey);
      writeFlag(writer, operation.replace);
    },
    read(reader) {
      return {
        kind: "copy",
        db: readDb(reader),
        key: reader.text(),
        newDb: readDb(reader),
        newKey: reader.text(),
        replace: readFlag(reader),
      };
    },
  },
  append: {
    code: 11,
    write(writer, operation) {
      writeDb(writer, operation.db);
      writer.text(operation.key);
      writer.text(operation.value);
    },
    read(reader) {
      return { kind: "append", db: readDb(reader), key: reader.text(), value: reader.text() };
    },
  },
  ttl: {
    code: 12,
    write(writer, operation) {
      writeDb(writer, operation.db);
      writer.text(operation.key);
      writeWord(writer, TIME_UNITS, operation.unit);
      writeFlag(writer, operation.absolute);
    },
    read(reader) {
      return {
        kind: "ttl",
        db: readDb(reader),
        key: reader.text(),
        unit: readWord(reader, TIME_UNITS),
        absolute: readFlag(reader),
      };
    },
  },
  flush: {
    code: 13,
    write(writer, operation) {
      writer.u8(operation.db ?? EVERY_DB);
    },
    read(reader) {
      const db = reader.u8();
      if (db !== EVERY_DB && db >= STATE_DATABASES) reader.fail();
      return { kind: "flush", db: db === EVERY_DB ? null : db };
    },
  },
  scan: {
    code: 14,
    write(writer, operation) {
      writeDb(writer, operation.db);
      writer.varint(operation.cursor);
      writer.varint(operation.count);
      writeOptionalText(writer, operation.match);
      writeOptionalText(writer, operation.type);
    },
    read(reader) {
      return {
        kind: "scan",
        db: readDb(reader),
        cursor: reader.varint(),
        count: reader.varint(),
        match: readOptionalText(reader),
        type: readOptionalText(reader),
      };
    },
  },
  "script-load": {
    code: 15,
    write(writer, operation) {
      writer.text(operation.sha);
      writer.text(operation.body);
    },
    read(reader) {
      return { kind: "script-load", sha: reader.text(), body: reader.text() };
    },
  },
  "script-flush": {
    code: 16,
    write() {
      // No fields.
    },
    read() {
      return { kind: "script-flush" };
    },
  },
  command: {
    code: 55,
    write(writer, operation) {
      const { db, args, keys, write } = operation;
      writeDb(writer, db);
      writeTexts(writer, args);
      writer.varint(keys.length);
      let next = 0;
      for (const key of keys) {
        const place = args.indexOf(key, next);
        assert(place >= next, "a key is one of the arguments");
        writer.varint(place - next);
        next = place + 1;
      }
      writeFlag(writer, write);
    },
    read(reader) {
      const db = readDb(reader);
      const args = readTexts(reader);
      const keys: string[] = [];
      let next = 0;
      for (let left = reader.count(1); left > 0; left -= 1) {
        const place = next + reader.varint();
        const key = args[place];
        if (key === undefined) reader.fail();
        keys.push(key ?? "");
        next = place + 1;
      }
      return { kind: "command", db, args, keys, write: readFlag(reader) };
    },
  },
  transaction: {
    code: TRANSACTION,
    write(writer, { watched, operations }) {
      writer.varint(watched.length);
      for (const { db, key, version } of watched) {
        writeDb(writer, db);
        writer.text(key);
        writer.text(version);
      }
      writer.varint(operations.length);
      for (const operation of operations) writeOperation(writer, operation);
    },
    read(reader) {
      const watched: WatchedKey[] = [];
      for (let left = reader.count(3); left > 0; left -= 1) {
        watched.push({ db: readDb(reader), key: reader.text(), version: reader.text() });
      }
      const operations: Operation[] = [];
      for (let left = reader.count(1); left > 0 && !reader.failed(); left -= 1) {
        const code = reader.u8();
        const operation = code === TRANSACTION ? null : readOperation(reader, code);
        if (operation === null) reader.fail();
        else operations.push(operation);
      }
      return { kind: "transaction", watched, operations };
    },
  },
  dbsize: databaseRow("dbsize", 17),
  randomkey: databaseRow("randomkey", 18),
  get: keyRow("get", 19),
  getdel: keyRow("getdel", 20),
  strlen: keyRow("strlen", 21),
  type: keyRow("type", 22),
  persist: keyRow("persist", 23),
  "object-encoding": keyRow("object-encoding", 26),
  "object-idletime": keyRow("object-idletime", 27),
  "object-refcount": keyRow("object-refcount", 28),
  exists: keysRow("exists", 29),
  touch: keysRow("touch", 30),
  mget: keysRow("mget", 31),
  // Codes 24, 25, and 32 to 53.
  ...LOCK_ROWS,
};

/** SCRIPT LOAD of a tenant has a code of its own, since the other one has no room for a database. */
const TENANT_SCRIPT_LOAD: Row<OperationOf<"script-load">> = {
  code: 70,
  write(writer, operation) {
    writeDb(writer, operation.tenant ?? 0);
    ROWS["script-load"].write(writer, operation);
  },
  read(reader) {
    const tenant = readDb(reader);
    return { ...ROWS["script-load"].read(reader), tenant };
  },
};

/** Row of any kind, as {@link writeOperation} uses it. */
type AnyRow = Row<Operation>;

const ROW_OF_CODE: readonly (AnyRow | undefined)[] = rowsByCode();

/** `db` of an operation on all databases. */
const EVERY_DB = 255;

/** Appends an operation to what the writer holds. */
export function writeOperation(writer: ByteWriter, operation: Operation): void {
  const isOfTenant = operation.kind === "script-load" && operation.tenant !== undefined;
  const row: AnyRow = isOfTenant ? TENANT_SCRIPT_LOAD : ROWS[operation.kind];
  writer.u8(row.code);
  row.write(writer, operation);
}

/**
 * Reads the operation whose code was read already; null for a code that no kind of this version has.
 * On bad bytes the reader has failed and the result is not used.
 */
export function readOperation(reader: ByteReader, code: number): Operation | null {
  return ROW_OF_CODE[code]?.read(reader) ?? null;
}

function keysRow<Kind extends KeysOperation["kind"]>(
  kind: Kind,
  code: number,
): Row<KeysOperation & { readonly kind: Kind }> {
  return {
    code,
    write(writer, operation) {
      writeDb(writer, operation.db);
      writeTexts(writer, operation.keys);
    },
    read(reader) {
      return { kind, db: readDb(reader), keys: readTexts(reader) };
    },
  };
}

function databaseRow<Kind extends DatabaseOperation["kind"]>(
  kind: Kind,
  code: number,
): Row<DatabaseOperation & { readonly kind: Kind }> {
  return {
    code,
    write(writer, operation) {
      writeDb(writer, operation.db);
      writer.u32(operation.pick);
    },
    read(reader) {
      return { kind, db: readDb(reader), pick: reader.u32() };
    },
  };
}

function rowsByCode(): (AnyRow | undefined)[] {
  const rows: (AnyRow | undefined)[] = [];
  for (const row of [...Object.values<AnyRow>(ROWS), TENANT_SCRIPT_LOAD as AnyRow]) {
    assert(rows[row.code] === undefined, `operation code ${row.code} is used once`);
    rows[row.code] = row;
  }
  return rows;
}
