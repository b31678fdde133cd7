/** Operations on string values. */
import {
  append,
  get,
  getDelete,
  getExpire,
  increment,
  multiGet,
  multiSet,
  set,
  stringLength,
} from "../keyspace/string-operations.ts";
import { defineOperation } from "./definition.ts";
import { db, flag, i64, key, keys, number, oneOf, requestError, texts, value } from "./fields.ts";

const EXPIRY = {
  /**
   * `none` removes the key's deadline and `keep` leaves it unchanged. `after` sets it `expireMs` after
   * the entry's group time. `at` sets it to the wall time `expireMs`, converted to group time.
   */
  expireMode: oneOf("none", "keep", "after", "at"),
  expireMs: number,
};

/** SET, SETEX, PSETEX, SETNX and GETSET. */
export const SET = defineOperation({
  kind: "set",
  code: 1,
  fields: {
    db,
    key,
    value,
    /** `ifeq` and `ifne` compare the current value with `compare`. */
    when: oneOf("always", "nx", "xx", "ifeq", "ifne"),
    compare: value,
    ...EXPIRY,
    /** The reply: OK or nil for `status`, the previous value or nil for `old`, 1 or 0 for `integer`. */
    answer: oneOf("status", "old", "integer"),
  },
}).implement({
  isWrite: true,
  isCostly: ({ answer }) => answer === "old",
  apply: set,
});

export const GET = defineOperation({
  kind: "get",
  code: 19,
  fields: { db, key },
}).implement({
  isWrite: false,
  isCostly: true,
  apply: get,
});

export const GETEX = defineOperation({
  kind: "getex",
  code: 4,
  fields: { db, key, ...EXPIRY },
}).implement({
  isWrite: ({ expireMode }) => expireMode !== "keep",
  isCostly: true,
  apply: getExpire,
});

export const GETDEL = defineOperation({
  kind: "getdel",
  code: 20,
  fields: { db, key },
}).implement({ isWrite: true, apply: getDelete });

export const MGET = defineOperation({
  kind: "mget",
  code: 31,
  fields: { db, keys },
}).implement({
  isWrite: false,
  isCostly: true,
  apply: multiGet,
});

/** MSET, or MSETNX if `onlyIfNone` is set. */
export const MSET = defineOperation({
  kind: "mset",
  code: 5,
  fields: { db, keys, values: texts, onlyIfNone: flag },
}).implement({
  isWrite: true,
  isValid: (mset) => mset.keys.length === mset.values.length,
  limitError: (mset) => requestError(mset.keys, mset.values),
  apply: multiSet,
});

/** INCR, DECR, INCRBY and DECRBY. */
export const INCREMENT = defineOperation({
  kind: "increment",
  code: 6,
  fields: { db, key, by: i64 },
}).implement({ isWrite: true, apply: increment });

export const APPEND = defineOperation({
  kind: "append",
  code: 11,
  fields: { db, key, value },
}).implement({
  isWrite: true,
  isCostly: true,
  apply: append,
});

export const STRLEN = defineOperation({
  kind: "strlen",
  code: 21,
  fields: { db, key },
}).implement({ isWrite: false, apply: stringLength });
