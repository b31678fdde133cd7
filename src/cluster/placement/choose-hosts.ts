/** Chooses the hosts of groups when placement is turned on, and when PAXOS.GROUPS creates a group. */
import type { NodeId } from "../../base/ids.ts";
import type { MapChange } from "../../machine/cluster/cluster-map.ts";
import { foundedGroups } from "../../machine/cluster/cluster-map.ts";
import { hostsOf, isDraining, zoneOf } from "../../machine/cluster/placement.ts";
import type { Member } from "../../paxos/members.ts";
import type { NodeContext } from "../../router/node-context.ts";

export interface Candidate {
  readonly id: NodeId;
  /** An empty string counts as a zone that no other node shares. */
  readonly zone: string;
}

/** The hosts of each group, indexed by group. */
type HostLists = readonly (readonly NodeId[])[];

/** Group 0 counts less than other groups, because the balancer moves its slots away. */
const FIRST_GROUP_WEIGHT = 0.5;

/**
 * Chooses `count` hosts for one group, or all candidates if there are fewer. The criteria are, in order: different
 * zones, the group's `current` hosts, the fewest replicas of the `others`, and the lowest id.
 */
export function chooseHosts(
  candidates: readonly Candidate[],
  count: number,
  { others, current = [] }: { readonly others: HostLists; readonly current?: readonly NodeId[] },
): readonly NodeId[] {
  const chosen: Candidate[] = [];
  const inZone = ({ zone }: Candidate): number =>
    zone === "" ? 0 : chosen.filter((host) => host.zone === zone).length;
  const isNew = ({ id }: Candidate): number => Number(!current.includes(id));
  const load = ({ id }: Candidate): number =>
    others.reduce(
      (sum, hosts, group) =>
        sum + Number(hosts.includes(id)) * (group === 0 ? FIRST_GROUP_WEIGHT : 1),
      0,
    );
  const left = [...candidates];
  while (chosen.length < count && left.length > 0) {
    left.sort(
      (a, b) => inZone(a) - inZone(b) || isNew(a) - isNew(b) || load(a) - load(b) || a.id - b.id,
    );
    chosen.push(...left.splice(0, 1));
  }
  return chosen.map(({ id }) => id).sort((a, b) => a - b);
}

/** Returns the members that may get one of `count` replicas. Nodes that cannot vote now qualify only if others are too few. */
export function eligibleHosts(context: NodeContext, count: number): readonly Member[] {
  const { routes, members, self, outbound, reports, diskFailure } = context;
  const staying = members.filter(({ id }) => !isDraining(routes.map, id));
  const live = staying.filter(({ id }) => id === self || outbound.isConnected(id));
  const healthy = live.filter(
    ({ id }) => (id === self ? diskFailure : reports.diskFailureOf(id)) === "",
  );
  return [healthy, live, staying].find(({ length }) => length >= count) ?? members;
}

/** Returns the map change that creates the next open groups. */
export function nextFounding(context: NodeContext): MapChange {
  const { routes, members } = context;
  const { map } = routes;
  if (map.placement === undefined) {
    // Learners are added later by a membership change. With an empty log, a learner would never count as caught up.
    return { kind: "found", groups: map.openGroups, members: members.filter(({ voter }) => voter) };
  }
  const { replicas } = map.placement;
  const group = foundedGroups(map);
  const candidates = eligibleHosts(context, replicas).map(({ id }) => ({
    id,
    zone: zoneOf(map, id),
  }));
  const others = Array.from({ length: group }, (_, id) => hostsOf(map, id));
  const hosts = chooseHosts(candidates, replicas, { others });
  const founders = members.filter(({ id }) => hosts.includes(id));
  return {
    kind: "found",
    groups: group + 1,
    members: founders.map((member) => ({ ...member, voter: true })),
  };
}
