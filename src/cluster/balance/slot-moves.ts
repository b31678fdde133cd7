/**
 * Plans one slot move toward the shares of the layout.
 *
 * Slots move only from a group above its share to a group below it, so no slot needs a second move. Slots are weighed by
 * requests if the cluster is busy, else by stored bytes, and in a nearly empty cluster all slots weigh the same.
 */
import type { GroupId, NodeId } from "../../base/ids.ts";
import type { KeySlot } from "../../base/slots/key-slots.ts";
import { KeySlots } from "../../base/slots/key-slots.ts";
import { MOVES_KEPT_MAX } from "../../base/limits.ts";
import { COOLDOWN_INTERVALS, WINDOW_INTERVALS } from "../../group/timings.ts";
import type { Move } from "../../machine/cluster/cluster-map.ts";
import { hostsOf, recentActions } from "../../machine/cluster/placement.ts";
import type { ClusterState, GroupState, Step, Warnings } from "./cluster-state.ts";
import {
  best,
  bytesAt,
  hashSlotsText,
  rateOf,
  replicaCount,
  slotsInUse,
  sum,
  totalAt,
  usableNodes,
} from "./cluster-state.ts";
import type { Picked, Source } from "./pick-slots.ts";
import { pickSlots, weightOf } from "./pick-slots.ts";

/** A node is overloaded above this multiple of the mean. */
export const IMBALANCE = 1.2;

/** A node is underused below this fraction of its share. New nodes in a large cluster overload no other node. */
const UNDERUSED = 0.8;

/** Above this fraction of the memory limit, a node's bytes matter more than its requests. */
export const MEMORY_HIGH = 0.7;

/** Requests are ignored below this fraction of one node's capacity, and stored data below this many sampled slots. */
const BUSY = 0.05;
const STORED_SLOTS_MIN = 200;

/** A smaller fraction of the source group's weight is not worth a move. */
const MOVE_MIN = 0.02;

/** The weight of all slots together, as a fraction of the measured weight. It divides the slots that have no samples. */
const UNMEASURED = 0.01;

type Basis = "requests" | "stored data" | "hash slots";

const subjectOf = (basis: Basis): string => `slots to balance ${basis}`;

/** The weight of a group, and how much it should have. */
interface Weighed extends Pick<Source, "weights" | "slotWeight" | "inUse"> {
  readonly group: GroupState;
  readonly weight: number;
  readonly target: number;
}

/** Returns a step, the reason for waiting, or null if the slots are as even as they can be. */
export function moveSlots(
  state: ClusterState,
  shares: ReadonlyMap<GroupId, number>,
  warnings: Warnings,
): Step | string | null {
  const { balanceMs } = state.timings;
  const owners = state.groups.filter(({ slots }) => slots.size > 0);
  const measuredMs = Math.min(...owners.map(({ load }) => load?.measuredMs ?? 0));
  if (measuredMs < balanceMs) return "the load is being measured";
  const planner = new SlotPlanner(state, shares, warnings);
  const step = planner.emptySurplusGroup() ?? planner.evenOutNodes(measuredMs);
  if (step === null || typeof step === "string") return step;
  // The cluster map keeps a limited number of moves. Another one would evict a move whose slots must not move again
  // yet.
  return coolingMoves(state).length >= MOVES_KEPT_MAX ? "too many moves have run recently" : step;
}

/** Returns the moves since hosts were last changed. Earlier moves served another layout. */
function currentMoves({ map }: ClusterState): readonly Move[] {
  const actions = recentActions(map);
  const change = actions.findLastIndex(({ move }) => move === 0);
  const changedMs = actions[change]?.wallMs ?? -Infinity;
  // The balancer's own moves are ordered by its action list. Only an operator's moves must be ordered by wall time.
  return map.moves.filter(({ id, beganMs }) => {
    const index = actions.findIndex(({ move }) => move === id);
    return index === -1 ? beganMs > changedMs : index > change;
  });
}

function coolingMoves(state: ClusterState): readonly Move[] {
  const cooldownMs = COOLDOWN_INTERVALS * state.timings.balanceMs;
  // The difference is negative if the clock of an earlier leader was ahead.
  return currentMoves(state).filter(({ endedMs }) => Math.abs(state.wallMs - endedMs) < cooldownMs);
}

class SlotPlanner {
  readonly #state: ClusterState;
  readonly #warnings: Warnings;
  readonly #nodes: readonly NodeId[];
  readonly #inUse: KeySlots;
  readonly #cooling: KeySlots;
  /** A move that balances requests may fill a node up to this size. Above it, data is moved off the node. */
  readonly #bytesHigh: number;
  readonly #isMemoryShort: boolean;
  readonly #basis: Basis;
  readonly #groups: readonly Weighed[];

  constructor(state: ClusterState, shares: ReadonlyMap<GroupId, number>, warnings: Warnings) {
    this.#state = state;
    this.#warnings = warnings;
    this.#nodes = usableNodes(state);
    this.#inUse = slotsInUse(state);
    this.#cooling = unionOf(coolingMoves(state).map(({ slots }) => new KeySlots(slots)));
    const bytes = this.#nodes.map((node) => bytesAt(state, node));
    this.#bytesHigh = Math.max(
      MEMORY_HIGH * state.bytesMax,
      (IMBALANCE * sum(bytes)) / bytes.length,
    );
    this.#isMemoryShort = bytes.some((own) => own > this.#bytesHigh);
    this.#basis = this.#chooseBasis();
    this.#groups = this.#weigh(shares);
  }

  /** Moves slots out of group 0, or out of another group that has no place in the layout. */
  emptySurplusGroup(): Step | string | null {
    const surplus = this.#groups.filter(
      ({ group, target }) => target === 0 && group.slots.size > 0,
    );
    for (const from of surplus) {
      const to = this.#neediest(this.#groups.filter(({ target }) => target > 0)) as Weighed;
      const room = Math.max(0, to.target - to.weight);
      const part = from.weight <= 1.1 * room ? null : this.#pick(from, to, room);
      const isWorthwhile =
        part !== null &&
        part.slots.size > 0 &&
        (part.weight >= MOVE_MIN * from.weight || to.group.slots.size === 0);
      const picked = isWorthwhile ? part : this.#pick(from, to, Infinity);
      if (picked.slots.size === 0) continue;
      const reason =
        from.group.id === 0
          ? "group 0 runs on every node, so it cannot scale"
          : `${this.#nodes.length} nodes do not need group ${from.group.id}, which is merged into the others`;
      return this.#step(from, to, picked, reason);
    }
    const [left] = surplus;
    return left === undefined ? null : `the slots of group ${left.group.id} have moved recently`;
  }

  evenOutNodes(measuredMs: number): Step | string | null {
    // While traffic is low, do not undo moves that balanced requests or that an operator made.
    const last = currentMoves(this.#state).at(-1)?.subject ?? subjectOf("hash slots");
    const wasQuiet = last === subjectOf("hash slots") || last === subjectOf("stored data");
    if (this.#basis !== "requests" && !wasQuiet && !this.#isMemoryShort) return null;
    const total = sum(this.#groups.map(({ weight }) => weight));
    const mean = (total * replicaCount(this.#state)) / this.#nodes.length;
    // Uneven zones can force a node above the mean.
    const limit = Math.max(IMBALANCE * mean, ...this.#nodes.map((id) => 1.1 * this.#targetAt(id)));
    const ratio = (node: NodeId): string =>
      `node ${node} has ${(this.#weightAt(node) / mean).toFixed(2)} times the mean ${this.#basis}`;
    const busiestFirst = this.#nodes.toSorted((a, b) => this.#weightAt(b) - this.#weightAt(a));
    const overloaded = busiestFirst.filter((node) => this.#weightAt(node) > limit);
    const underused = busiestFirst.filter(
      (id) => this.#weightAt(id) < UNDERUSED * this.#targetAt(id),
    );
    if (overloaded.length + underused.length === 0) return null;
    // A short burst of requests does not justify a move. Added nodes do, so an expansion starts without waiting.
    const isExpanding = underused.some((node) => this.#slotsAt(node) === 0);
    const windowMs = WINDOW_INTERVALS * this.#state.timings.balanceMs;
    if (this.#basis === "requests" && measuredMs < windowMs && !isExpanding) {
      return "the load is being measured";
    }
    for (const node of overloaded) {
      const step = this.#shift(this.#groupsAt(node), this.#groups, ratio(node));
      if (step !== null) return step;
    }
    for (const node of underused.toReversed()) {
      const step = this.#shift(this.#groups, this.#groupsAt(node), ratio(node));
      if (step !== null) return step;
    }
    const [busiest] = overloaded;
    if (busiest === undefined) return null;
    const from = best(this.#groupsAt(busiest), ({ weight, target }) => [
      target - weight,
    ]) as Weighed;
    const { heaviest } = this.#pick(from, from, Infinity);
    if (heaviest !== undefined && heaviest.weight > from.target) {
      this.#warnings.add(`${ratio(busiest)}, because ${heaviest.name} cannot be divided`);
      return null;
    }
    return `${ratio(busiest)}, but its slots have moved recently or fit on no other node`;
  }

  #chooseBasis(): Basis {
    const { groups, nodeCapacity } = this.#state;
    if (this.#isMemoryShort) return "stored data";
    if (sum(groups.map(rateOf)) >= BUSY * nodeCapacity) return "requests";
    const sampled = sum(groups.map(({ load }) => load?.stored.size ?? 0));
    return sampled >= STORED_SLOTS_MIN ? "stored data" : "hash slots";
  }

  #weigh(shares: ReadonlyMap<GroupId, number>): Weighed[] {
    const inUse = this.#inUse;
    const measured = this.#state.groups.map((group) => ({
      group,
      weights: this.#weightsOf(group),
    }));
    const measuredTotal = sum(measured.map(({ weights }) => sum(weights.values())));
    const unmeasured = measuredTotal === 0 ? 1 : UNMEASURED * measuredTotal;
    // A cluster that a split has created may have no tenant left.
    const slotWeight = unmeasured / Math.max(1, inUse.size);
    return measured.map(({ group, weights }) => ({
      ...{ group, weights, slotWeight, inUse },
      weight: weightOf({ weights, slotWeight, inUse }, group.slots),
      target: (shares.get(group.id) ?? 0) * (measuredTotal + unmeasured),
    }));
  }

  #weightsOf({ load, slots }: GroupState): Map<KeySlot, number> {
    const weights = new Map<KeySlot, number>();
    if (load === null || this.#basis === "hash slots") return weights;
    const isLoad = this.#basis === "requests";
    for (const [slot, value] of isLoad ? load.requests : load.stored) {
      if (slots.has(slot)) weights.set(slot, isLoad ? value / load.measuredMs : value);
    }
    return weights;
  }

  /** Moves slots from the source with the largest surplus that has any to give, to the neediest destination. */
  #shift(
    sources: readonly Weighed[],
    destinations: readonly Weighed[],
    reason: string,
  ): Step | null {
    const to = this.#neediest(destinations);
    if (to === undefined) return null;
    const surplus = ({ weight, target }: Weighed): number => weight - target;
    for (const from of sources.toSorted((a, b) => surplus(b) - surplus(a))) {
      const amount = Math.min(surplus(from), -surplus(to));
      if (amount <= MOVE_MIN * from.weight) continue;
      const picked = this.#pick(from, to, amount);
      if (picked.weight < MOVE_MIN * from.weight || !this.#fits(from, to, picked.slots)) continue;
      const { heaviest } = picked;
      const percent = Math.round((100 * (heaviest?.weight ?? 0)) / from.weight);
      const isolation =
        heaviest === undefined || percent < 25
          ? ""
          : `; this isolates ${heaviest.name} (${percent}% of group ${from.group.id})`;
      return this.#step(from, to, picked, reason + isolation);
    }
    return null;
  }

  #neediest(groups: readonly Weighed[]): Weighed | undefined {
    return best(groups, ({ weight, target }) => [weight - target]);
  }

  #pick({ group, weights, slotWeight, inUse }: Weighed, to: Weighed, amount: number): Picked {
    const source: Source = {
      ...{ owned: group.slots, weights, slotWeight, inUse, cooling: this.#cooling },
      // The previous owner of a slot may know links that the current one has not sampled yet.
      links: this.#state.groups.flatMap(({ load }) => load?.links ?? []),
      tangled: group.load?.tangled ?? [],
      tenants: this.#basis === "requests" ? this.#state.tenants : new Map(),
      tenantWeightMax: 1.1 * to.target,
    };
    return pickSlots(source, amount);
  }

  #fits({ group: from }: Weighed, { group: to }: Weighed, slots: KeySlots): boolean {
    const { map } = this.#state;
    const weights = from.load?.stored ?? new Map<KeySlot, number>();
    const bytes = weightOf({ weights, slotWeight: 0, inUse: this.#inUse }, slots);
    const gaining = hostsOf(map, to.id).filter((node) => !hostsOf(map, from.id).includes(node));
    return gaining.every((node) => bytesAt(this.#state, node) + bytes <= this.#bytesHigh);
  }

  #step(from: Weighed, to: Weighed, { slots }: Picked, reason: string): Step {
    const counted = slots.intersection(this.#inUse);
    return {
      edit: {
        ...{ kind: "move", subject: subjectOf(this.#basis), to: { group: to.group.id } },
        ...{ slots: slots.text, counted: counted.text },
      },
      action: `move ${hashSlotsText(counted)} from group ${from.group.id} to group ${to.group.id}`,
      reason,
    };
  }

  #groupsAt(node: NodeId): Weighed[] {
    return this.#groups.filter(({ group }) => hostsOf(this.#state.map, group.id).includes(node));
  }

  #weightAt(node: NodeId): number {
    return sum(this.#groupsAt(node).map(({ weight }) => weight));
  }

  #targetAt(node: NodeId): number {
    return sum(this.#groupsAt(node).map(({ target }) => target));
  }

  #slotsAt(node: NodeId): number {
    return totalAt(this.#state, node, ({ slots }) => slots.size);
  }
}

function unionOf(sets: readonly KeySlots[]): KeySlots {
  return sets.reduce((all, slots) => all.union(slots), KeySlots.NONE);
}
