/**
 * Proves that the two sides of a split are independent, before the point of no return. Summaries cannot prove it,
 * because they may be stale.
 *
 * The first round of writes seals every group. From then on slots stay on their side [X2], so it is enough that the
 * second round finds each slot once, in a group of the right side. A single round could miss a slot that passes through
 * a group that is not sealed yet.
 */
import { KeySlots } from "../../base/key-slots.ts";
import type { Group } from "../../group/group.ts";
import type { ClusterMap, Split } from "../../machine/cluster-map.ts";
import type { SealReport } from "../../machine/split/seal.ts";
import { sealOperation, sealReportOf } from "../../machine/split/seal.ts";
import { isLeaving, ownSlots, slotsOfNamespaces } from "../../machine/split/sides.ts";

type Reports = ReadonlyMap<Group, SealReport>;

/** Calls `done` with null, or with the reason why the proof has failed. `groups` must be all groups of the map. */
export function verifySeals(
  groups: readonly Group[],
  map: ClusterMap,
  split: Split,
  done: (problem: string | null) => void,
): void {
  sealAll(groups, map, (first) => {
    if (typeof first === "string") done(first);
    else {
      sealAll(groups, map, (second) => {
        done(typeof second === "string" ? second : problemOf(second, map, split));
      });
    }
  });
}

function sealAll(
  groups: readonly Group[],
  map: ClusterMap,
  done: (result: Reports | string) => void,
): void {
  const reports = new Map<Group, SealReport>();
  let missing = groups.length;
  for (const group of groups) {
    group.write(sealOperation(map, group.id), {
      resolve: (reply) => {
        const report = sealReportOf(reply);
        if (report !== null && report.version === map.sealVersion) reports.set(group, report);
        missing -= 1;
        if (missing > 0) return;
        const failed = groups.find((one) => !reports.has(one));
        done(failed === undefined ? reports : `group ${failed.id} has not confirmed its seal`);
      },
    });
  }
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
