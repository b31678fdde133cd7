/**
 * Begins this node's replicas of groups that the cluster map has founded [C3]. A replica makes promises, which a
 * restart has to find: so it begins when the map that names its members is in a checkpoint on this node's disk.
 */
import type { GroupId, Slot } from "../base/ids.ts";
import type { ClusterMap } from "../machine/cluster-map.ts";
import { foundedGroups, foundersOf } from "../machine/cluster-map.ts";
import type { NodeContext } from "../router/node-context.ts";
import type { RecoveredGroup } from "./options.ts";

export class GroupFounder {
  readonly #context: NodeContext;
  readonly #found: (group: RecoveredGroup) => void;
  /** A map with further groups, and a log index of group 0 by which it had them. */
  #next: { readonly map: ClusterMap; readonly slot: Slot } | null = null;

  constructor(context: NodeContext, found: (group: RecoveredGroup) => void) {
    this.#context = context;
    this.#found = found;
  }

  /** To be called when the documents of a group may have changed, or a checkpoint of it is on the disk. */
  look(group: GroupId): void {
    const { groups, routes, options, isStopping } = this.#context;
    if (group !== 0 || isStopping) return;
    const { map } = routes;
    if (foundedGroups(map) <= groups.length) return;
    const first = this.#context.group(0);
    const next = (this.#next ??= { map, slot: first.machine.appliedSlot });
    if (first.durableSlot < next.slot) {
      this.#context.wantCheckpoint(0);
      return;
    }
    this.#next = null;
    for (let id = groups.length; id < foundedGroups(next.map); id += 1) {
      this.#found(options.newGroup(id, foundersOf(next.map, id)));
    }
    this.look(0);
  }
}
