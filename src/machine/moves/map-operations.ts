/** Builds and applies the operations that change or read the cluster map, which group 0 stores. */
import type { Reply } from "../../base/reply.ts";
import type { ActionNote, ClusterMap, MapChange } from "../cluster/cluster-map.ts";
import { changedMap, decodeMap } from "../cluster/cluster-map.ts";
import { mapRefusal } from "../error-replies.ts";
import type { Keyspace } from "../keyspace/keyspace.ts";
import type { PreferenceChange } from "../cluster/leader-preference.ts";
import { changedPreference, preferenceOf } from "../cluster/leader-preference.ts";
import type { Operation } from "../operation.ts";
import type { PlacementChange, PlacementEdit } from "../cluster/placement.ts";
import { changedPlacement, placementVersion } from "../cluster/placement.ts";
import { mapChangeError, placementError, withoutForeign } from "../split/rules.ts";

export function changeMapOperation(change: MapChange): Operation {
  if (change.kind !== "found") return { kind: "map-change", change };
  // The map is stored as JSON, so the leader must have the same properties in the same order as a follower decodes.
  const members = change.members.map(({ id, address, voter }) => ({ id, address, voter }));
  return { kind: "map-change", change: { ...change, members } };
}

/** {@link PlacementChange} describes the options. */
export function placementOperation(
  edit: PlacementEdit,
  options: { readonly expected?: number; readonly note?: ActionNote } = {},
): Operation {
  const { expected = null, note = null } = options;
  return { kind: "placement-change", expected, edit, note };
}

export const READ_MAP: Operation = { kind: "map-read" };

/** Parses the reply to {@link READ_MAP}. Returns null for an error. */
export function mapOfReply(reply: Reply): ClusterMap | null {
  return typeof reply === "string" ? (JSON.parse(reply) as ClusterMap) : null;
}

export function readMap(keyspace: Keyspace): Reply {
  return JSON.stringify(storedMap(keyspace));
}

export function changeMap(keyspace: Keyspace, change: MapChange): Reply {
  const map = storedMap(keyspace);
  const next =
    mapChangeError(map, change) ?? changedMap(map, withoutForeign(map, change), keyspace.wallMs);
  if (typeof next === "string") return mapRefusal(next);
  keyspace.documents.set("cluster-map", JSON.stringify(next));
  return next.lastMove;
}

export function changePlacement(keyspace: Keyspace, change: PlacementChange): Reply {
  const { edit } = change;
  const stored = storedMap(keyspace);
  const map =
    placementError(stored, edit) ??
    (edit.kind === "move" ? changedMap(stored, edit, keyspace.wallMs) : stored);
  const next = typeof map === "string" ? map : changedPlacement(map, change, keyspace.wallMs);
  if (typeof next === "string") return mapRefusal(next);
  keyspace.documents.set("cluster-map", JSON.stringify(next));
  return placementVersion(next);
}

export function changePreference(keyspace: Keyspace, change: PreferenceChange): Reply {
  const next = changedPreference(storedMap(keyspace), change);
  if (typeof next === "string") return mapRefusal(next);
  keyspace.documents.set("cluster-map", JSON.stringify(next));
  return preferenceOf(next).version;
}

export function storedMap({ documents, ownership }: Keyspace): ClusterMap {
  return decodeMap(documents.get("cluster-map"), ownership.foundingGroups);
}
