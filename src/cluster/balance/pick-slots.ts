/**
 * Picks the slots of a group that carry a given part of its weight (requests, bytes or slots).
 *
 * [B2] Leaders remember in memory which slots were used together. The balancer moves such a set whole or not at all,
 *      because a tie would undo the move.
 *
 * A _lump_ is what stays in one piece: slots that are used together, a hot slot, or a hot tenant. The other slots
 * are cut at one hash slot, which keeps the number of ranges low and averages out the sampling error.
 */
import { HASH_SLOTS } from "../../base/slots/hash-slot.ts";
import type { KeySlot } from "../../base/slots/key-slots.ts";
import { KeySlots } from "../../base/slots/key-slots.ts";
import type { SlotLink } from "../../group/load-report.ts";
import { LOAD_SAMPLES } from "../../group/load-report.ts";
import { sum } from "./cluster-state.ts";

/**
 * A slot is hot if it has at least this fraction of its group's weight. The next constant is the threshold for a
 * tenant.
 */
const HOT_SLOT = 0.02;
const HOT_TENANT = 0.25;

/** An error of this fraction of the amount is accepted if the slots then divide in the same ratio as the weight. */
const ACCEPTED_ERROR = 0.1;

/** A deviation of more standard errors than this is not attributed to sampling. */
const STANDARD_ERRORS = 3;

export interface Source {
  readonly owned: KeySlots;
  /** The measured weight of owned slots. */
  readonly weights: ReadonlyMap<KeySlot, number>;
  /** The weight that each slot of {@link inUse} has in addition to its measured weight. */
  readonly slotWeight: number;
  /** The slots of the default namespace and of all tenants. */
  readonly inUse: KeySlots;
  /** The slots that must stay, because they have moved recently. */
  readonly cooling: KeySlots;
  readonly links: readonly SlotLink[];
  readonly tangled: readonly number[];
  /** The tenants that may be kept in one piece, by namespace. */
  readonly tenants: ReadonlyMap<number, string>;
  /** A heavier tenant needs more than one group. */
  readonly tenantWeightMax: number;
}

interface Lump {
  readonly name: string;
  readonly weight: number;
  /** Either some slots, or a namespace. */
  readonly part: readonly KeySlot[] | number;
}

export interface Picked {
  readonly slots: KeySlots;
  readonly weight: number;
  /** The group's heaviest indivisible set of slots, whether or not it was picked. */
  readonly heaviest: Pick<Lump, "name" | "weight"> | undefined;
}

/** `amount` may be Infinity, which picks all slots that can move. */
export function pickSlots(source: Source, amount: number): Picked {
  const { owned, cooling } = source;
  const lumps = lumpsOf(source).sort((a, b) => b.weight - a.weight);
  const rest = owned.without(cooling).without(slotsOfLumps(owned, lumps));
  const restWeight = weightOf(source, rest);
  const movable = lumps.filter(({ part }) =>
    typeof part === "number"
      ? owned.inNamespace(part).intersection(cooling).size === 0
      : !part.some((slot) => cooling.has(slot)),
  );
  const movableWeight = sum(movable.map(({ weight }) => weight));
  const fraction = Math.min(1, amount / (restWeight + movableWeight));
  const error = ACCEPTED_ERROR * amount;
  const taken = new Set<Lump>();
  let takenWeight = 0;
  // Pick lumps in two passes: first their proportional share, and then the amount that the other slots cannot supply.
  for (const goal of [fraction * movableWeight, amount - restWeight]) {
    for (const lump of movable) {
      const fits = takenWeight + lump.weight <= amount + error;
      const isCloser = takenWeight + lump.weight / 2 <= goal;
      if (taken.has(lump) || !fits || !isCloser) continue;
      taken.add(lump);
      takenWeight += lump.weight;
    }
  }
  const missing = Math.min(restWeight, Math.max(0, amount - takenWeight));
  const isProportional = Math.abs(missing - fraction * restWeight) <= error / 2;
  const cut = upperPart(source, rest, isProportional ? fraction : missing / restWeight);
  return {
    slots: cut.union(slotsOfLumps(owned, [...taken])),
    weight: takenWeight + weightOf(source, cut),
    heaviest: lumps[0],
  };
}

export function weightOf(
  { weights, slotWeight, inUse }: Pick<Source, "weights" | "slotWeight" | "inUse">,
  slots: KeySlots,
): number {
  let total = slotWeight * slots.intersection(inUse).size;
  for (const [slot, weight] of weights) if (slots.has(slot)) total += weight;
  return total;
}

/** Returns the hot slots and the slots that are used together. A hot tenant is not among them, because it can be divided. */
export function indivisibleParts(
  owned: KeySlots,
  weights: Source["weights"],
  { links, tangled }: Pick<Source, "links" | "tangled">,
): Pick<Lump, "name" | "weight">[] {
  return lumpsOf({
    ...{ owned, weights, links, tangled, slotWeight: 0, inUse: KeySlots.NONE },
    ...{ tenants: new Map(), tenantWeightMax: 0 },
  });
}

function lumpsOf(source: Omit<Source, "cooling">): Lump[] {
  const { owned, weights, slotWeight, tangled, tenants } = source;
  const total = weightOf(source, owned);
  const byNamespace = new Map(tangled.map((namespace) => [namespace, 0]));
  for (const [slot, weight] of weights) {
    byNamespace.set(namespaceOfSlot(slot), (byNamespace.get(namespaceOfSlot(slot)) ?? 0) + weight);
  }
  const lumps: Lump[] = [];
  for (const [namespace, measured] of byNamespace) {
    const weight = measured + slotWeight * owned.sizeIn(namespace);
    const tenant = tenants.get(namespace);
    const isHot = weight >= HOT_TENANT * total && weight <= source.tenantWeightMax;
    if (tangled.includes(namespace)) {
      lumps.push({ name: "keys that are used together", weight, part: namespace });
    } else if (tenant !== undefined && isHot) {
      lumps.push({ name: `hot tenant ${tenant}`, weight, part: namespace });
    }
  }
  const whole = new Set(lumps.map(({ part }) => part));
  const isLoose = (slot: KeySlot): boolean => owned.has(slot) && !whole.has(namespaceOfSlot(slot));
  const hot = [...weights].filter(([, weight]) => weight >= HOT_SLOT * total);
  const links = [...source.links, ...hot.map(([slot]): SlotLink => [slot, slot])];
  for (const part of linkedSets(links.filter((link) => link.every(isLoose)))) {
    const weight = sum(part.map((slot) => slotWeight + (weights.get(slot) ?? 0)));
    const name =
      part.length === 1
        ? `hot slot ${(part[0] as KeySlot) % HASH_SLOTS}`
        : `${part.length} slots that are used together`;
    lumps.push({ name, weight, part });
  }
  return lumps;
}

/** Returns the connected components. */
function linkedSets(links: readonly SlotLink[]): Set<readonly KeySlot[]> {
  const setOf = new Map<KeySlot, KeySlot[]>();
  for (const link of links) {
    for (const slot of link) if (!setOf.has(slot)) setOf.set(slot, [slot]);
    const sets = link.map((slot) => setOf.get(slot) as KeySlot[]);
    const [small = [], large = []] = sets.sort((a, b) => a.length - b.length);
    if (small === large) continue;
    for (const slot of small) {
      large.push(slot);
      setOf.set(slot, large);
    }
  }
  return new Set(setOf.values());
}

function slotsOfLumps(owned: KeySlots, lumps: readonly Lump[]): KeySlots {
  let slots = KeySlots.of(lumps.flatMap(({ part }) => (typeof part === "number" ? [] : part)));
  for (const { part } of lumps) {
    if (typeof part === "number") slots = slots.union(owned.inNamespace(part));
  }
  return slots;
}

/** Returns the highest hash slots, in all namespaces, that have a fraction of the weight of `slots`. */
function upperPart(source: Source, slots: KeySlots, fraction: number): KeySlots {
  if (fraction >= 1) return slots;
  const counts = new Array<number>(HASH_SLOTS).fill(0);
  for (const [first, end] of slots.intersection(source.inUse).ranges()) {
    for (let slot = first; slot < end; slot += 1) add(counts, slot, 1);
  }
  const weights = counts.map((count) => count * source.slotWeight);
  for (const [slot, weight] of source.weights) if (slots.has(slot)) add(weights, slot, weight);
  // Hashing usually spreads the weight evenly. Unless the samples prove otherwise, counting slots is more exact.
  const byCount = cutAt(counts, fraction);
  const deviation = Math.abs(sum(weights.slice(byCount)) / sum(weights) - fraction);
  const isEven =
    deviation <= STANDARD_ERRORS * Math.sqrt((fraction * (1 - fraction)) / LOAD_SAMPLES);
  const first = isEven ? byCount : cutAt(weights, fraction);
  if (first === HASH_SLOTS) return KeySlots.NONE;
  return slots.intersection(KeySlots.ofHashSlots(first, HASH_SLOTS - 1));
}

/** Returns the hash slot at which to cut, so that the slots from there upward have `fraction` of the total weight. */
function cutAt(weights: readonly number[], fraction: number): number {
  let missing = fraction * sum(weights);
  let first = HASH_SLOTS;
  while (first > 0 && missing > (weights[first - 1] as number) / 2) {
    first -= 1;
    missing -= weights[first] as number;
  }
  return first;
}

function add(byHashSlot: number[], slot: KeySlot, weight: number): void {
  byHashSlot[slot % HASH_SLOTS] = (byHashSlot[slot % HASH_SLOTS] as number) + weight;
}

function namespaceOfSlot(slot: KeySlot): number {
  return Math.floor(slot / HASH_SLOTS);
}
