/**
 * Assigns IDs to new nodes. Group 0 stores the latest assignments, one `id request` pair per line, in ascending order.
 *
 * IDs only increase, because a node that has lost its data has forgotten its Paxos promises and its ID must never vote
 * again. IDs that an operator chose are not stored here, so the caller supplies the highest one that it knows.
 */
import type { NodeId } from "../../base/ids.ts";
import { NODE_ID_MAX, REDLOCK_DATABASES } from "../../base/limits.ts";
import type { Reply } from "../../base/reply.ts";
import type { Documents } from "../checkpoint/documents.ts";
import { NO_NODE_ID_LEFT } from "../error-replies.ts";

/** Twice the size of the largest cluster, so that every node that is still joining finds its assignment. */
const ASSIGNMENTS_KEPT = 32;

interface NodeIdRequest {
  /** Chosen by the new node, without white space. A repeated request gets the same ID. */
  readonly requestId: string;
  /** The highest ID that is known to have been used. */
  readonly above: NodeId;
  readonly members: readonly NodeId[];
}

export function assignNodeId(
  documents: Documents,
  { requestId, above, members }: NodeIdRequest,
): Reply {
  const text = documents.get("node-ids");
  const lines = text === "" ? [] : text.split("\n");
  const repeated = lines.find((line) => line.endsWith(` ${requestId}`));
  if (repeated !== undefined) return idOf(repeated);
  const next = Math.max(above, ...lines.map(idOf)) + 1;
  if (next > NODE_ID_MAX) return NO_NODE_ID_LEFT;
  const id = withOwnRedlockDatabase(next, members) ?? next;
  documents.set("node-ids", [...lines, `${id} ${requestId}`].slice(-ASSIGNMENTS_KEPT).join("\n"));
  return id;
}

/** Returns the highest ID in the stored assignments, or 0 if there are none. */
export function lastAssignedId(text: string): NodeId {
  return idOf(text.split("\n").at(-1) ?? "");
}

function idOf(line: string): NodeId {
  return Number(line.split(" ")[0]);
}

/**
 * Returns the lowest ID from `first` on that shares no member's Redlock database, or null. Two Redlock ports that share
 * a database give a client only one vote.
 */
function withOwnRedlockDatabase(first: NodeId, members: readonly NodeId[]): NodeId | null {
  for (let id = first; id <= NODE_ID_MAX; id += 1) {
    if (members.every((member) => (id - member) % REDLOCK_DATABASES !== 0)) return id;
  }
  return null;
}
