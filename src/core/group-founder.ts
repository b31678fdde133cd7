/**
 * Creates this node's replicas of the groups that are added to the cluster map [C3].
 *
 * A replica makes Paxos promises, which must be found again after a restart. It is therefore created only when the map
 * that lists its members is in a checkpoint on this node's disk.
 */
import type { GroupId, LogIndex } from "../base/ids.ts";
import type { ClusterMap } from "../machine/cluster/cluster-map.ts";
import { foundedGroups, foundersOf } from "../machine/cluster/cluster-map.ts";
import { partOfNode } from "../machine/split/sides.ts";
import type { Member } from "../paxos/members.ts";
import type { Replica } from "../replica/replica.ts";
import type { NodeContext } from "../router/node-context.ts";

/** `members` is null if placement has put the group on other nodes. This node may join it later [G2]. */
type CreateGroup = (id: GroupId, members: readonly Member[] | null) => void;

interface Context extends NodeContext {
  /** The id of the next group to create. */
  readonly groupCount: number;
}

export class GroupFounder {
  readonly #context: Context;
  readonly #replica: Replica;
  readonly #create: CreateGroup;
  /** A map with new groups, and the log index of group 0 that must be checkpointed before they are created. */
  #pending: { readonly map: ClusterMap; readonly index: LogIndex } | null = null;

  constructor(context: Context, replica: Replica, create: CreateGroup) {
    this.#context = context;
    this.#replica = replica;
    this.#create = create;
  }

  /**
   * Creates any groups that the cluster map has added. Call it when group 0's map changes or its checkpoint
   * becomes durable.
   */
  check(group: GroupId): void {
    const { self, groupCount, routes, isStopping } = this.#context;
    if (group !== 0 || isStopping) return;
    const { map } = routes;
    // After the point of no return, the map that a leaving node has may list new groups of the other cluster.
    if (foundedGroups(map) <= groupCount || partOfNode(map, self) !== undefined) return;
    const { machine, checkpoints } = this.#replica.group(0);
    const pending = (this.#pending ??= { map, index: machine.appliedIndex });
    if (checkpoints.durableIndex < pending.index) {
      this.#replica.wantCheckpoint(0);
      return;
    }
    this.#pending = null;
    for (let id = groupCount; id < foundedGroups(pending.map); id += 1) {
      const members = foundersOf(pending.map, id);
      const isHosted =
        pending.map.placement === undefined || members.some((member) => member.id === self);
      this.#create(id, isHosted ? members : null);
    }
    this.check(0);
  }
}
