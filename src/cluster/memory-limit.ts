/**
 * The memory limit of the cluster while a member is away.
 *
 * All nodes keep to the limit of the smallest member, and learn it from its reports. A node that starts while a member
 * is down has no report of that member, so it takes the limit from the replicated state. Until slots move, the limit
 * follows from the fixed share that the entries of group 0 name. After that the shares vary, so the cluster map has it.
 */
import { NODE_STATE_BYTES_MAX } from "../base/limits.ts";
import { FEATURES } from "../machine/feature-level.ts";
import type { NodeContext } from "../router/node-context.ts";

/** The bytes that all keys may take on every member. Null if a member is away and an older release recorded nothing. */
export function clusterBytesMax(context: NodeContext): number | null {
  const { reports, members, self, stateBytesMax } = context;
  if (reports.hasHeardOf(members, self)) return stateBytesMax;
  const recorded = recordedBytesMax(context);
  return recorded === null ? null : Math.min(stateBytesMax, recorded);
}

/** The limit that the leader of group 0 must write to the cluster map, or null if the map is up to date. */
export function bytesMaxToRecord(context: NodeContext): number | null {
  const { map } = context.routes;
  const mayMove = map.openGroups > 1 || context.groups.length > 1;
  if (!mayMove || context.group(0).machine.level < FEATURES.memoryInMap) return null;
  const bytes = clusterBytesMax(context);
  return bytes === (map.stateBytesMax ?? NODE_STATE_BYTES_MAX) ? null : bytes;
}

function recordedBytesMax(context: NodeContext): number | null {
  const { map, foundingGroups } = context.routes;
  if (map.stateBytesMax !== undefined) return map.stateBytesMax;
  const { ownership, level, entryBytesMax, stateBytesMax } = context.group(0).machine;
  if (ownership.hasMoved) return level < FEATURES.memoryInMap ? null : NODE_STATE_BYTES_MAX;
  return entryBytesMax < stateBytesMax ? entryBytesMax * foundingGroups : NODE_STATE_BYTES_MAX;
}
