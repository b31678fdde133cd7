/** The operation that keeps a connection's commands in front of its releases, see `receipts/fences.ts`. */
import { FEATURES } from "../feature-level.ts";
import { raiseFence } from "../receipts/fences.ts";
import { defineOperation } from "./definition.ts";
import { db, number, text, varint } from "./fields.ts";

export const RELEASE_FENCE = defineOperation({
  kind: "release-fence",
  code: 221,
  fields: {
    db,
    /** These six fields are those of a name. The offset is behind the protected commands, and is that of no command. */
    user: text,
    stream: text,
    offset: varint,
    stamp: number,
    releaseAfter: varint,
    releaseThrough: varint,
    /** The writes in this range of offsets that have no receipt were refused. Both are 0 if none was. */
    refusedFrom: varint,
    refusedThrough: varint,
  },
}).implement({
  level: FEATURES.releaseOrder,
  isWrite: true,
  apply: (keyspace, fence) => raiseFence(keyspace, fence),
});
