/** The operation with which a node gives up a named wait, see `receipts/named-waits.ts`. */
import { FEATURES } from "../feature-level.ts";
import { undoWait } from "../receipts/named-waits.ts";
import { defineOperation } from "./definition.ts";
import { db, flag, keys, node, nullable, number, text, texts, varint } from "./fields.ts";
import { recordOf } from "./record.ts";

/** Undoes a lock request or a blocking pop, unless a later attempt has claimed it. See `UNDO` for the replies. */
export const WAIT_UNDO = defineOperation({
  kind: "wait-undo",
  code: 195,
  fields: {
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
  },
}).implement({
  level: FEATURES.namedWaits,
  isWrite: true,
  apply: (keyspace, operation, host) => undoWait(keyspace, operation, host.commands),
});
