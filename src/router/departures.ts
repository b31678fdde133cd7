/** Asks groups to let slots leave, for ties and for moves alike. The leader of the group does the rest: see `mover.ts`. */
import type { GroupId } from "../base/ids.ts";
import type { KeySlots } from "../base/key-slots.ts";
import { FEATURES } from "../machine/feature-level.ts";
import type { Departure } from "../machine/moves/move-steps.ts";
import { departureOf, moveOperation } from "../machine/moves/move-steps.ts";
import type { NodeContext } from "./node-context.ts";
import { NOTHING } from "./staleness-guard.ts";

export interface Journey {
  readonly from: GroupId;
  readonly to: GroupId;
  readonly slots: KeySlots;
  /** See `Outgoing`. */
  readonly move: number;
  /** See `leave`. */
  readonly tiedFor?: number | undefined;
}

export class Departures {
  readonly #context: NodeContext;
  /** Groups that were asked and have not answered. */
  readonly #asked = new Set<GroupId>();
  /** The tick in which a group has last answered without letting anything leave. */
  readonly #inVainTick = new Map<GroupId, number>();

  constructor(context: NodeContext) {
    this.#context = context;
  }

  /** Does nothing where this is not the moment: the caller asks again when routes change, or time passes. */
  ask({ from, to, slots, move, tiedFor }: Journey, told: (departure: Departure) => void): void {
    const source = this.#context.groups[from];
    const target = this.#context.groups[to];
    // Slots that leave for a group without a leader would serve nobody meanwhile.
    if (source === undefined || target === undefined || target.leader === 0) return;
    if (target.leaderless || source.machine.ownership.facts.outgoing !== null) return;
    if (this.#asked.has(from) || this.#inVainTick.get(from) === this.#context.tick) return;
    const behind = [source, target].find(({ machine }) => machine.level < FEATURES.moves);
    const groups = this.#context.routes.map.openGroups;
    const leave = moveOperation({ step: "leave", slots: slots.bounds, to, move, groups, tiedFor });
    this.#asked.add(from);
    // Any entry raises the feature level of a group, if all its members know of moves.
    this.#context.write(behind?.id ?? from, behind === undefined ? leave : NOTHING, {
      resolve: (reply) => {
        this.#asked.delete(from);
        const departure = behind === undefined ? departureOf(reply) : null;
        if ((departure?.number ?? 0) === 0) this.#inVainTick.set(from, this.#context.tick);
        if (departure !== null) told(departure);
      },
    });
  }

  /** True while a node that this one hears is of a release without moves. */
  get hasOlderMember(): boolean {
    const { self, members, outbound } = this.#context;
    return members.some(
      ({ id }) =>
        id !== self && outbound.isConnected(id) && outbound.featureLevelOf(id) < FEATURES.moves,
    );
  }
}
