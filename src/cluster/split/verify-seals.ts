/**
 * Proves that the two sides of a split are independent, before the point of no return. Summaries cannot prove it,
 * because they may be stale.
 *
 * The first round of writes seals every group. From then on slots stay on their side [X2], so it is enough that the
 * second round finds each slot once, in a group of the right side. A single round could miss a slot that passes through
 * a group that is not sealed yet.
 */
import { KeySlots } from "../../base/slots/key-slots.ts";
import type { Group } from "../../group/group.ts";
import type { ClusterMap, Split } from "../../machine/cluster/cluster-map.ts";
import type { SealReport } from "../../machine/split/seal.ts";
import { sealOperation, sealReportOf } from "../../machine/split/seal.ts";
import { isLeaving, ownSlots, slotsOfNamespaces } from "../../machine/split/sides.ts";
import type { Task } from "../task.ts";
import { all, write } from "../task.ts";

type Reports = ReadonlyMap<Group, SealReport>;

/** Returns the reason why the proof has failed, or null. `groups` must be all groups of the map. */
export function* verifySeals(
  groups: readonly Group[],
  map: ClusterMap,
  split: Split,
): Task<string | null> {
  const first = yield* sealAll(groups, map);
  if (typeof first === "string") return first;
  const second = yield* sealAll(groups, map);
  return typeof second === "string" ? second : problemOf(second, map, split);
}

function* sealAll(groups: readonly Group[], map: ClusterMap): Task<Reports | string> {
  const reports = new Map<Group, SealReport>();
  function* seal(group: Group): Task {
    const report = sealReportOf(yield* write(group, sealOperation(map, group.id)));
    if (report !== null && report.version === map.sealVersion) reports.set(group, report);
  }
  yield* all(groups.map(seal));
  const failed = groups.find((group) => !reports.has(group));
  return failed === undefined ? reports : `group ${failed.id} has not confirmed its seal`;
}

function problemOf(reports: Reports, map: ClusterMap, split: Split): string | null {
  const leaving = slotsOfNamespaces(split.namespaces);
  let inPlace = KeySlots.NONE;
  for (const [{ id, leaderSummary }, { since, slots, isCrossing }] of reports) {
    if (isCrossing) return `group ${id} is still sending hash slots to the other side`;
    const leaves = split.groups.includes(id);
    // Before it applied the seal, a leader with an old map may have added a replica on the other side.
    const members = leaderSummary.members.filter(({ voter }) => voter || id !== 0);
    const isApart = members.every((member) => isLeaving(map, member.id) === leaves);
    if (leaderSummary.appliedIndex < since || !isApart) {
      return `the replicas of group ${id} are not known to be on one side yet`;
    }
    if (id === 0) continue;
    inPlace = inPlace.union(leaves ? slots.intersection(leaving) : slots.without(leaving));
  }
  return inPlace.size === ownSlots(map).size ? null : "hash slots are still moving";
}
