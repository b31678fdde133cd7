/**
 * Begins this node's replicas of groups that the cluster map has founded [C3]. A replica makes promises, which a
 * restart has to find: so it begins when the map that names its members is in a checkpoint on this node's disk.
 */
import type { GroupId, Slot } from "../base/ids.ts";
import type { ClusterMap } from "../cluster/cluster-map.ts";
import { foundedGroups, foundersOf } from "../cluster/cluster-map.ts";
import type { Member } from "../paxos/members.ts";
import type { GroupReplica } from "./group-replica.ts";

export class GroupFounder {
  readonly #groups: readonly GroupReplica[];
  readonly #wantCheckpoint: (first: GroupReplica) => void;
  readonly #found: (id: GroupId, members: readonly Member[]) => void;
  /** A map with further groups, and a log index of group 0 by which it had them. */
  #next: { readonly map: ClusterMap; readonly slot: Slot } | null = null;

  constructor(
    groups: readonly GroupReplica[],
    parts: {
      readonly wantCheckpoint: (first: GroupReplica) => void;
      readonly found: (id: GroupId, members: readonly Member[]) => void;
    },
  ) {
    this.#groups = groups;
    this.#wantCheckpoint = parts.wantCheckpoint;
    this.#found = parts.found;
  }

  /** `map` is that of the applied state of `first`, group 0. To be called when either has changed, or is on the disk. */
  look(first: GroupReplica, map: ClusterMap): void {
    if (foundedGroups(map) <= this.#groups.length) return;
    const next = (this.#next ??= { map, slot: first.machine.appliedSlot });
    if (first.durableSlot < next.slot) {
      this.#wantCheckpoint(first);
      return;
    }
    this.#next = null;
    for (let id = this.#groups.length; id < foundedGroups(next.map); id += 1) {
      this.#found(id, foundersOf(next.map, id));
    }
    this.look(first, map);
  }
}
