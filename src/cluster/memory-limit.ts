/**
 * Determines the cluster's memory limit, even while a member is down.
 *
 * Every node enforces the lowest limit of any member, which it learns from the members' reports. A node that starts
 * while a member is down has no report from that member, so it reads the limit from group 0. Until the first slot move,
 * each group has a fixed share of the limit, and group 0's log entries record that share. After a move the shares vary,
 * so the cluster map records the limit itself.
 *
 * With placement, the limit applies to the groups of each host, so the cluster's capacity grows with its nodes.
 */
import type { GroupId, NodeId } from "../base/ids.ts";
import { NODE_STATE_BYTES_MAX } from "../base/limits.ts";
import type { Group } from "../group/group.ts";
import { FEATURES } from "../machine/feature-level.ts";
import { hostsOf } from "../machine/placement.ts";
import { groupStateBytesMax, movedGroupBytesMax } from "../machine/state-bytes.ts";
import type { NodeContext } from "../router/node-context.ts";

/** Returns a group's share of the memory limit, which its leader puts in the next entry. */
export function groupBytesMax(context: NodeContext, group: GroupId): number {
  const { routes, groups, reports, self } = context;
  if (routes.map.placement !== undefined) return placedGroupBytesMax(context, context.group(group));
  const { summary } = context.group(group);
  const known = routes.hasMoved ? clusterBytesMax(context) : null;
  const bytesMax = known ?? context.stateBytesMax;
  const share = routes.hasMoved
    ? movedGroupBytesMax(summary.stateBytes, {
        bytes: groups.reduce((bytes, each) => bytes + each.summary.stateBytes, 0),
        bytesMax,
        groups: routes.map.openGroups,
      })
    : groupStateBytesMax(routes.foundingGroups, bytesMax);
  if (known !== null || reports.hasHeardOf(summary.members, self)) return share;
  // A member that is down cannot report its memory, so do not raise the group's limit above its last logged
  // value.
  return Math.min(share, summary.entryBytesMax);
}

/**
 * Gives the group its part of the free memory of its fullest host. A node that is about to receive a replica counts as
 * a host, so that the memory for it is reserved.
 */
function placedGroupBytesMax(context: NodeContext, group: Group): number {
  const { groups, routes, members, stateBytesMax } = context;
  const { map } = routes;
  const { summary } = group;
  const bytesMax = clusterBytesMax(context) ?? stateBytesMax;
  const isOn = (node: NodeId, { id, summary: other }: Group): boolean =>
    id === 0 ||
    other.members.some((member) => member.id === node) ||
    hostsOf(map, id).includes(node);
  let share = bytesMax;
  for (const { id: node } of members) {
    if (!isOn(node, group)) continue;
    let bytes = 0;
    let growing = 0;
    for (const other of groups) {
      if (!isOn(node, other)) continue;
      // The size of a remote group is unknown until its first summary arrives, so the share must not grow.
      const isUnknown = other.hosted === null && other.summary.appliedSlot === 0;
      if (isUnknown) share = Math.min(share, summary.entryBytesMax);
      bytes += other.summary.stateBytes;
      if (other === group || other.summary.slots.size > 0) growing += 1;
    }
    share = Math.min(
      share,
      movedGroupBytesMax(summary.stateBytes, { bytes, bytesMax, groups: growing }),
    );
  }
  return share;
}

/** Returns the memory limit in bytes, or null if a member is down and an older release did not record the limit. */
export function clusterBytesMax(context: NodeContext): number | null {
  const { reports, members, self, stateBytesMax } = context;
  if (reports.hasHeardOf(members, self)) return stateBytesMax;
  const recorded = recordedBytesMax(context);
  return recorded === null ? null : Math.min(stateBytesMax, recorded);
}

/** Returns the limit that the leader of group 0 must write to the cluster map, or null if the map is up to date. */
export function bytesMaxToRecord(context: NodeContext): number | null {
  const { map } = context.routes;
  const mayMove = map.openGroups > 1 || context.groups.length > 1;
  if (!mayMove || context.group(0).summary.level < FEATURES.memoryInMap) return null;
  const bytes = clusterBytesMax(context);
  return bytes === (map.stateBytesMax ?? NODE_STATE_BYTES_MAX) ? null : bytes;
}

function recordedBytesMax(context: NodeContext): number | null {
  const { map, foundingGroups } = context.routes;
  if (map.stateBytesMax !== undefined) return map.stateBytesMax;
  if (map.placement !== undefined && context.groups.length > 1) return NODE_STATE_BYTES_MAX;
  const { ownership, level, entryBytesMax } = context.group(0).summary;
  if (ownership.version !== 0) return level < FEATURES.memoryInMap ? null : NODE_STATE_BYTES_MAX;
  return entryBytesMax < context.catalog.defaultBytesMax
    ? entryBytesMax * foundingGroups
    : NODE_STATE_BYTES_MAX;
}
