/** Determines whether this node counts towards its groups' majorities, so that another node may be stopped. */
import { hostsOf } from "../../machine/cluster/placement.ts";
import type { NodeContext } from "../../router/node-context.ts";
import { CAUGHT_UP_LAG_MAX } from "../leaders/leadership-policy.ts";

export class Voting {
  readonly #context: NodeContext;
  /** Stays set, so that neither a burst of writes nor a replica that moves here takes the node out of service. */
  #hasCaughtUp = false;

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** Returns the reason why the node does not count, or null. Ask only while the node hears its leaders. */
  problem(): string | null {
    const { self, members, groups, diskFailure } = this.#context;
    const own = members.find(({ id }) => id === self);
    if (own === undefined) return "this node is not a member of the cluster";
    const lost = members.find(({ id, address }) => id !== self && address === own.address);
    if (lost !== undefined) return `this node has not yet replaced node ${lost.id}`;
    // When too many disks have failed, no node is better than this one, and reads still work.
    if (diskFailure !== "" && !groups.some(({ summary }) => summary.refusesWrites)) {
      return `the disk of this node does not accept writes (${diskFailure})`;
    }
    if (this.#hasCaughtUp) return null;
    const behind = this.#groupsBehind();
    this.#hasCaughtUp = behind.length === 0;
    return this.#hasCaughtUp ? null : `this node is catching up in group ${behind.join(", ")}`;
  }

  #groupsBehind(): readonly number[] {
    const { self, groups, routes } = this.#context;
    const isPlaced = routes.map.placement !== undefined;
    return groups
      .filter(({ id }) => !isPlaced || hostsOf(routes.map, id).includes(self))
      .filter(({ hosted, summary }) => {
        const votes = summary.members.some(({ id, voter }) => id === self && voter);
        return !votes || hosted === null || hosted.progress.missingEntries > CAUGHT_UP_LAG_MAX;
      })
      .map(({ id }) => id);
  }
}
