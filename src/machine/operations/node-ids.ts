/** The operation behind PAXOS.NEWID, see `machine/node-ids.ts`. */
import { FEATURES } from "../feature-level.ts";
import { assignNodeId } from "../node-ids.ts";
import { defineOperation } from "./definition.ts";
import { listOf, node, text } from "./fields.ts";

/** Returns a node ID that group 0 has given to no other request, or an error. */
export const NEW_NODE_ID = defineOperation({
  kind: "new-node-id",
  code: 141,
  fields: { requestId: text, above: node, members: listOf(node) },
}).implement({
  level: FEATURES.newNodeIds,
  isWrite: true,
  apply: ({ documents }, request) => assignNodeId(documents, request),
});
