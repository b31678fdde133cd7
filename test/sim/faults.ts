/**
 * Plans the faults of a run in advance. Each fault has its own number, time and parameters, so omitting one
 * does not change the others. Minimising a failed run relies on this.
 */
import type { Prng } from "../../src/base/prng.ts";
import type { FaultKind, Swarm } from "./swarm.ts";

/** A specific fault. Faults are enabled and disabled by their broader `FaultKind`. */
export type FaultName =
  | "partition"
  | "asymmetric-partition"
  | "flapping-partition"
  | "clog"
  | "break-link"
  | "isolate-and-crash"
  | "slow-disk"
  | "full-disk"
  | "read-error"
  | "rot"
  | "wall-jump"
  | "rate-change"
  | "crash"
  | "crash-inside"
  | "crash-all"
  | "power-loss"
  | "power-loss-all"
  | "pause"
  | "stall"
  | "stall-in-read"
  | "suspend"
  | "handover"
  | "replace"
  | "grow"
  | "wipe";

export interface Fault {
  /** From 1, in order of time. */
  readonly id: number;
  readonly atMs: number;
  readonly kind: FaultKind;
  readonly name: FaultName;
  /** The victim is the current leader of this group or, if null, the node at position `place`. */
  readonly leaderOf: number | null;
  readonly place: number;
  /** How long it lasts, milliseconds. */
  readonly forMs: number;
  /** Depending on the fault, the port calls until a crash or the clock readings until a stall. */
  readonly count: number;
  /** Chooses among variants, 0 to 2^32 - 1. */
  readonly variant: number;
}

const NAMES: { readonly [Kind in FaultKind]: readonly FaultName[] } = {
  network: [
    "partition",
    "partition",
    "asymmetric-partition",
    "flapping-partition",
    "clog",
    "break-link",
    "isolate-and-crash",
  ],
  disk: ["slow-disk", "slow-disk", "full-disk", "read-error", "rot"],
  clock: ["wall-jump", "rate-change"],
  crash: [
    "crash",
    "crash-inside",
    "crash-inside",
    "crash-all",
    "power-loss",
    "crash-inside",
    "crash-inside",
    "power-loss-all",
  ],
  pause: ["pause", "pause", "stall", "stall", "stall-in-read", "suspend"],
  handover: ["handover"],
  members: ["replace", "grow", "wipe"],
};

/** Bit rot and wipes destroy a replica permanently, so more than a few would leave no majority. */
export const LASTING: ReadonlySet<FaultName> = new Set<FaultName>([
  "rot",
  "wipe",
  "replace",
  "grow",
]);
const LASTING_MAX = 3;

const DURATIONS_MS = [20, 100, 400, 900, 1_600];

/** Runs with placement are short, and replicas move only between faults. */
const PLACED_DURATIONS_MS = [20, 100, 200, 400, 700];

/** Draws the faults of a run. */
export function planFaults(random: Prng, swarm: Swarm): readonly Fault[] {
  const faults: Fault[] = [];
  if (swarm.faults.length === 0) return faults;
  let lasting = 0;
  let atMs = random.between(50, 400);
  for (let id = 1; atMs < swarm.ticks; id += 1) {
    const fault = drawFault(random, swarm, { id, atMs });
    const { name } = fault;
    if (LASTING.has(name)) lasting += 1;
    if (!LASTING.has(name) || lasting <= LASTING_MAX) faults.push(fault);
    atMs += random.between(10, 2 * swarm.faultEveryMs);
  }
  return faults;
}

/** Draws every parameter for every fault, so that changing one list of choices does not shift other draws. */
function drawFault(random: Prng, swarm: Swarm, when: Pick<Fault, "id" | "atMs">): Fault {
  const kind = random.pick(swarm.faults);
  const name = random.pick(NAMES[kind]);
  const leaderOf = random.chance(1, 2) ? random.below(swarm.groups) : null;
  return {
    ...when,
    kind,
    name,
    leaderOf,
    place: random.below(swarm.nodes),
    forMs:
      random.pick(swarm.placement === "off" ? DURATIONS_MS : PLACED_DURATIONS_MS) +
      random.below(100),
    count: random.between(1, random.pick([3, 12, 60])),
    variant: random.next(),
  };
}

/** One in this many move steps is followed by a fault. */
const AIMED_ODDS = 10;

/**
 * Occasionally returns a fault for the leader of a group that is proposing or applying a move step. Planned
 * faults rarely hit those few milliseconds. The fault has no number, so it can be omitted only by disabling
 * its kind.
 */
export function aimedFault(random: Prng, swarm: Swarm, group: number): Fault | null {
  if (swarm.faults.length === 0 || !random.chance(1, AIMED_ODDS)) return null;
  const fault = drawFault(random, swarm, { id: 0, atMs: 0 });
  if (LASTING.has(fault.name)) return null;
  return { ...fault, leaderOf: group, forMs: Math.min(fault.forMs, 2 * swarm.leaseMs) };
}

/** Formats a fault for reports. */
export function describeFault(fault: Fault): string {
  const { id, atMs, kind, name, leaderOf, place, forMs, count } = fault;
  const victim = leaderOf === null ? `place ${place}` : `leader of group ${leaderOf}`;
  return `#${id} at ${atMs} ms: ${name} (${kind}), ${victim}, ${forMs} ms, count ${count}`;
}
