/** Draws the cluster and the faults of a run with agents. */
import {
  CATCH_UP_ENTRIES_MAX,
  CHECKPOINT_LOG_BYTES,
  RECEIPT_KEPT_MS,
} from "../../../src/base/limits.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Swarm } from "../swarm.ts";

/**
 * - `single`: one node fails once. No resumable connection may notice more than a short pause.
 * - `rolling`: all nodes restart gracefully, one after another. The same holds.
 * - `overload`: all nodes keep stalling, but none fails. The agents must not keep switching.
 * - `delays`: links are late, but no node fails. No connection may close, whatever its commands.
 * - `outage`: all nodes but one fail for a while. The agents must look like a stopped Redis.
 * - `chaos`: faults overlap. Connections may close and get errors, but every reply must be true.
 * - `split`: the tenant leaves with three nodes, while nodes fail. The same holds.
 * - `restore`: a new cluster is restored at the addresses of a lost one, of which nodes may survive. No connection may continue there.
 * - `turnover`: all nodes are replaced at new addresses. No resumable connection may notice, and a restarted agent works.
 * - `nearest`: each agent has one near node, which fails once. The agent must find it, and return without flapping.
 * - `full`: one node has room for few connections, and any node fails once. No resumable connection may notice.
 */
export type Theme = Exclude<NonNullable<Swarm["agents"]>, "any">;

export const NODE_FAULTS = [
  "kill",
  "power-loss",
  "freeze",
  "isolate",
  "cut-from-peers",
  "cut-from-agents",
  "reset-links",
  "restart",
  "clock-jump",
] as const;

export type NodeFault = (typeof NODE_FAULTS)[number];

export const CHAOS_FAULTS = [
  ...NODE_FAULTS,
  ...(["late-input", "late-input", "lost-output", "lost-output", "agent-pause"] as const),
  "late-resend" as const,
];

export type ChaosFault = (typeof CHAOS_FAULTS)[number];

/** These faults only hold bytes back. */
export const DELAYS: readonly ChaosFault[] = ["late-input", "lost-output", "cut-from-agents"];

const WITH_SPLIT: Partial<Swarm> = {
  ...{ split: true, nodes: 6, groups: 1, placement: "bootstrap", replicas: 3 },
  ...{ moves: false, ticks: 2_000, quietMs: 60_000 },
};

export function drawTheme(random: Prng): Theme {
  if (random.split("restore").chance(1, 20)) return "restore";
  if (random.split("turnover").chance(1, 30)) return "turnover";
  if (random.split("nearest").chance(1, 40)) return "nearest";
  if (random.split("full").chance(1, 20)) return "full";
  if (random.split("delays").chance(1, 8)) return "delays";
  if (random.split("outage").chance(1, 25)) return "outage";
  if (random.chance(1, 30)) return "split";
  if (random.chance(1, 8)) return random.pick(["rolling", "overload"] as const);
  return random.pick(["single", "chaos"] as const);
}

/** The timings are those of production, because the agent's thresholds are tuned to them. */
export function drawShape(random: Prng, theme: Theme): Partial<Swarm> {
  const isChaos = theme === "chaos";
  const isPlaced = random.chance(1, theme === "nearest" ? 2 : 6);
  const kinds = ["network", "crash", "pause", "handover", "clock"] as const;
  const isForgetful = isChaos && random.chance(1, 3);
  return {
    nodes: isPlaced ? random.pick([4, 5]) : 3,
    groups: isPlaced ? 2 : random.pick([1, 1, 2]),
    ...{ placement: isPlaced ? "bootstrap" : "off", replicas: isPlaced ? 3 : 0, zones: 0 },
    ...{ moves: random.chance(1, 4), moveEveryMs: 300, clients: 2, nodeCapacity: 0 },
    faults: kinds.filter(() => isChaos && random.chance(1, 4)),
    ...{ ticks: theme === "overload" ? 8_000 : 4_000, faultEveryMs: 800, quietMs: 15_000 },
    ...{ leaseMs: 600, pageEntries: 1_024, linkPatienceMs: 2_500, requestTimeoutMs: 5_000 },
    ...{ delayUsMost: 1_000, diskUsMost: random.pick([1_000, 3_000]), driftPpm: 500 },
    ...{ mode: "stream", lateOdds: 0, lossOdds: 0, doubleOdds: 0, nodeBytesMax: 0 },
    ...{ emptyDisks: false, redlock: false, split: false },
    reads: isChaos ? random.pick(["quorum", "lease"] as const) : "quorum",
    checkpointBytes: isForgetful ? 5_000 : CHECKPOINT_LOG_BYTES,
    keptEntries: isForgetful ? 8 : CATCH_UP_ENTRIES_MAX,
    ...(!isChaos && { receiptKeptMs: RECEIPT_KEPT_MS }),
    ...(theme === "turnover" && { turnover: true, quietMs: 60_000 }),
    ...(theme === "split" && WITH_SPLIT),
  };
}
