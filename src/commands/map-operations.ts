/** The cluster map as group 0 executes changes of it and reads it, by a name that is none of a client's commands. */
import type { Reply } from "../base/reply.ts";
import type { ClusterMap, MapChange } from "../machine/cluster-map.ts";
import { changedMap, decodeMap } from "../machine/cluster-map.ts";
import type { Keyspace } from "../machine/keyspace/keyspace.ts";
import type { CommandOperation } from "../machine/operation.ts";
import * as errors from "./error-replies.ts";

export const CLUSTER_MAP = "cluster.map";

/** Answers the number of the newest move, or why the map stays as it is. */
export function changeMapOperation(change: MapChange): CommandOperation {
  const args = [CLUSTER_MAP, JSON.stringify(change)];
  return { kind: "command", db: 0, args, keys: [], write: true };
}

/** Answers the map, see {@link mapOfReply}. */
export const READ_MAP: CommandOperation = {
  kind: "command",
  db: 0,
  args: [CLUSTER_MAP],
  keys: [],
  write: false,
};

/** Null for an error. */
export function mapOfReply(reply: Reply): ClusterMap | null {
  return typeof reply === "string" ? (JSON.parse(reply) as ClusterMap) : null;
}

export function runMapOperation(keyspace: Keyspace, [, change]: readonly string[]): Reply {
  const { documents, ownership, wallMs } = keyspace;
  const map = decodeMap(documents.get("cluster-map"), ownership.foundingGroups);
  if (change === undefined) return JSON.stringify(map);
  const next = changedMap(map, JSON.parse(change) as MapChange, wallMs);
  if (typeof next === "string") return errors.mapRefusal(next);
  documents.set("cluster-map", JSON.stringify(next));
  return next.lastMove;
}
