/** Operations on keys of any type, and on whole databases. */
import { STATE_DATABASES } from "../../base/limits.ts";
import { expire, persist, timeToLive } from "../keyspace/expire-operations.ts";
import {
  copy,
  countPresent,
  deleteIf,
  deleteKeys,
  objectEncoding,
  objectIdleTime,
  objectReferenceCount,
  rename,
  type,
} from "../keyspace/key-operations.ts";
import { databaseSize, flush, randomKey, scan } from "../keyspace/scan-operations.ts";
import { defineOperation } from "./definition.ts";
import type { Field } from "./fields.ts";
import {
  db,
  flag,
  key,
  keys,
  nullable,
  number,
  oneOf,
  pattern,
  text,
  u32,
  unencoded,
  value,
  varint,
} from "./fields.ts";

/** DEL and UNLINK. */
export const DELETE = defineOperation({
  kind: "delete",
  code: 3,
  fields: { db, keys },
}).implement({ isWrite: true, apply: deleteKeys });

/** DELEX and DELIFEQ: deletes the key if the condition holds. Returns 1 or 0. */
export const DELEX = defineOperation({
  kind: "delex",
  code: 8,
  fields: { db, key, when: oneOf("always", "ifeq", "ifne"), compare: value },
}).implement({ isWrite: true, apply: deleteIf });

export const EXISTS = defineOperation({
  kind: "exists",
  code: 29,
  fields: { db, keys },
}).implement({ isWrite: false, apply: countPresent });

export const TOUCH = defineOperation({
  kind: "touch",
  code: 30,
  fields: { db, keys },
}).implement({ isWrite: false, apply: countPresent });

export const TYPE = defineOperation({
  kind: "type",
  code: 22,
  fields: { db, key },
}).implement({ isWrite: false, apply: type });

/** RENAME, or RENAMENX if `onlyIfNone` is set. */
export const RENAME = defineOperation({
  kind: "rename",
  code: 9,
  fields: { db, key, newKey: key, onlyIfNone: flag },
}).implement({ isWrite: true, apply: rename });

export const COPY = defineOperation({
  kind: "copy",
  code: 10,
  fields: { db, key, newDb: db, newKey: key, replace: flag },
}).implement({
  isWrite: true,
  isCostly: true,
  apply: copy,
});

/** EXPIRE, PEXPIRE, EXPIREAT and PEXPIREAT. */
export const EXPIRE = defineOperation({
  kind: "expire",
  code: 7,
  fields: {
    db,
    key,
    expireMode: oneOf("after", "at"),
    expireMs: number,
    /** XX LT is a separate condition, because LT alone also matches a key without a deadline. XX GT equals GT. */
    condition: oneOf("always", "nx", "xx", "gt", "lt", "xx-lt"),
  },
}).implement({ isWrite: true, apply: expire });

export const PERSIST = defineOperation({
  kind: "persist",
  code: 23,
  fields: { db, key },
}).implement({ isWrite: true, apply: persist });

/** TTL and PTTL, or EXPIRETIME and PEXPIRETIME if `absolute` is set. */
export const TTL = defineOperation({
  kind: "ttl",
  code: 12,
  fields: { db, key, unit: oneOf("s", "ms"), absolute: flag },
}).implement({ isWrite: false, apply: timeToLive });

export const OBJECT_ENCODING = defineOperation({
  kind: "object-encoding",
  code: 26,
  fields: { db, key },
}).implement({ isWrite: false, apply: objectEncoding });

export const OBJECT_IDLETIME = defineOperation({
  kind: "object-idletime",
  code: 27,
  fields: { db, key },
}).implement({ isWrite: false, apply: objectIdleTime });

export const OBJECT_REFCOUNT = defineOperation({
  kind: "object-refcount",
  code: 28,
  fields: { db, key },
}).implement({ isWrite: false, apply: objectReferenceCount });

/** KEYS, or one step of SCAN, over the keys of one group. Returns `[next cursor or 0, [key…]]`. */
export const SCAN = defineOperation({
  kind: "scan",
  code: 14,
  fields: {
    db,
    /** The scan continues after this row id. 0 starts a new scan. */
    cursor: varint,
    /** The number of keys to examine. */
    count: varint,
    /** The last row ID to examine. It is encoded only when the operation is wrapped in a guard (`moves/guard.ts`). */
    through: unencoded<number>(),
    match: nullable(pattern),
    /** A type name in lower case. Null matches all types. */
    type: nullable(text),
  },
}).implement({
  isWrite: false,
  isOverAllKeys: true,
  isCostly: true,
  apply: scan,
});

/** DBSIZE for one group. `pick` is unused. */
export const DBSIZE = defineOperation({
  kind: "dbsize",
  code: 17,
  fields: { db, pick: u32 },
}).implement({
  isWrite: false,
  isOverAllKeys: true,
  apply: databaseSize,
});

/** RANDOMKEY for one group. The caller draws the random number `pick`. */
export const RANDOMKEY = defineOperation({
  kind: "randomkey",
  code: 18,
  fields: { db, pick: u32 },
}).implement({
  isWrite: false,
  isOverAllKeys: true,
  apply: randomKey,
});

const ALL_DATABASES = 255;

/** One database, or null for all databases. */
const dbOrAll: Field<number | null> = {
  write: (writer, index) => writer.u8(index ?? ALL_DATABASES),
  read(reader) {
    const index = reader.u8();
    if (index === ALL_DATABASES) return null;
    if (index >= STATE_DATABASES) reader.fail();
    return index;
  },
};

/** FLUSHDB and FLUSHALL for one group. */
export const FLUSH = defineOperation({
  kind: "flush",
  code: 13,
  fields: { db: dbOrAll },
}).implement({
  isWrite: true,
  isOverAllKeys: true,
  apply: flush,
});
