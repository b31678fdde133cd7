/** The operation with which a node gives up a named wait, see `receipts/named-waits.ts`. */
import { FEATURES } from "../feature-level.ts";
import { undoWait } from "../receipts/named-waits.ts";
import { defineOperation } from "./definition.ts";
import {
  db,
  flag,
  keys,
  node,
  nullable,
  number,
  text,
  texts,
  unencoded,
  varint,
} from "./fields.ts";
import { recordOf } from "./record.ts";

const UNDO_FIELDS = {
  db,
  keys,
  user: text,
  stream: text,
  offset: varint,
  attempt: varint,
  node,
  boot: varint,
  request: varint,
  /** Empty for a pop. */
  owner: text,
  /** Null for a lock request. */
  pop: nullable(recordOf({ before: texts, after: texts })),
  /** Above 0, the stream may continue elsewhere: a waiter keeps its position for this long, and a result stays. */
  graceMs: number,
  /** True for CLIENT UNBLOCK, which also cancels the owner's duplicate requests. */
  isGivenUp: flag,
};

/** Undoes a lock request or a blocking pop, unless a later attempt has claimed it. See `UNDO` for the replies. */
export const WAIT_UNDO = defineOperation({
  kind: "wait-undo",
  code: 195,
  fields: {
    ...UNDO_FIELDS,
    /** The reply for CLIENT UNBLOCK … ERROR. */
    error: unencoded<string>(),
  },
}).implement({
  variant: {
    code: 210,
    isUsed: ({ error }) => error !== undefined,
    fields: { ...UNDO_FIELDS, error: text },
  },
  level: ({ error }) => (error === undefined ? FEATURES.namedWaits : FEATURES.finalWaits),
  isWrite: true,
  apply: (keyspace, operation, host) => undoWait(keyspace, operation, host.commands),
});
