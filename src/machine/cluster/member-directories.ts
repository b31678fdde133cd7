/**
 * Records in group 0 which data directory belongs to each node ID, so that every node can recognise a member that has
 * lost its data or was removed [D2]. Node IDs end at 255, so records are never deleted.
 */
import type { NodeId } from "../../base/ids.ts";
import type { Reply } from "../../base/reply.ts";
import { OK } from "../../base/reply.ts";
import type { MemberDirectory } from "../../base/identity/roster.ts";
import type { Documents } from "../checkpoint/documents.ts";

/** The document `member-directories` is a JSON list of these, which every later release must be able to read. */
type StoredDirectory = readonly [node: NodeId, directory: MemberDirectory];

export function decodeDirectories(text: string): Map<NodeId, MemberDirectory> {
  return new Map(text === "" ? [] : (JSON.parse(text) as readonly StoredDirectory[]));
}

/**
 * Records a node's data directory ID or its removal. Both are final once recorded. A late or repeated request therefore
 * changes nothing.
 */
export function recordDirectory(
  documents: Documents,
  { node, id, isRemoved }: MemberDirectory & { readonly node: NodeId },
): Reply {
  const directories = decodeDirectories(documents.get("member-directories"));
  const known = directories.get(node);
  if (known === undefined || (known.id === id && isRemoved && !known.isRemoved)) {
    directories.set(node, { id, isRemoved });
    documents.set("member-directories", JSON.stringify([...directories]));
  }
  return OK;
}
