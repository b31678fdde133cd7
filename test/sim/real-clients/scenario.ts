/** Draws the cluster, users and faults of a run with real clients. */
import { CATCH_UP_ENTRIES_MAX } from "../../../src/base/limits.ts";
import type { Prng } from "../../../src/base/prng.ts";
import type { Swarm } from "../swarm.ts";

export type ClientFault =
  | "break"
  | "restart"
  | "freeze"
  | "client-pause"
  | "rate-limit"
  | "drop"
  | "slow";

export interface Scenario {
  /**
   * - `all`: any fault.
   * - `restarts`: only graceful restarts, one at a time. No unlimited wait may fail.
   * - `gateways`: only dropped and slow connections. The run ends with the checks of `drills.ts`.
   */
  readonly theme: "all" | "restarts" | "gateways";
  /** False if some members may start with the previous release. */
  readonly isUpgraded: boolean;
  readonly isTenant: boolean;
  /** True if programs set `maxHoldMs` on some locks. */
  readonly limitsHolds: boolean;
  readonly faults: readonly ClientFault[];
  /** One in this many lock requests is delayed, has its reply delayed, or loses its reply. 0 means never. */
  readonly odds: { readonly late: number; readonly slow: number; readonly lost: number };
}

export function drawScenario(random: Prng): Scenario {
  const isUpgraded = random.chance(3, 4);
  const drawn = random.below(10);
  let theme: Scenario["theme"] = "all";
  if (drawn === 0) theme = "restarts";
  else if (drawn === 1) theme = "gateways";
  const isTenant = random.chance(1, 3);
  const base = { theme, isUpgraded, isTenant };
  if (theme === "restarts" || theme === "gateways") {
    const faults: ClientFault[] = theme === "restarts" ? ["restart"] : ["drop", "slow"];
    return { ...base, faults, odds: { late: 0, slow: 0, lost: 0 }, limitsHolds: true };
  }
  const faults: ClientFault[] = ["break", "break", "client-pause"];
  if (isTenant) faults.push("rate-limit", "rate-limit");
  faults.push("restart", "freeze", "drop", "slow");
  const odds = (): number => random.pick([0, 10, 30]);
  return {
    ...base,
    faults: faults.filter(() => random.chance(2, 3)),
    odds: { late: odds(), slow: odds(), lost: odds() },
    limitsHolds: random.chance(1, 3),
  };
}

export function drawShape(random: Prng, { theme }: Scenario): Partial<Swarm> {
  const kinds = ["network", "crash", "pause", "handover"] as const;
  return {
    ...{ nodes: 3, groups: random.pick([1, 1, 2]), placement: "off", clients: 3 },
    faults: kinds.filter(() => theme === "all" && random.chance(1, 3)),
    ...{ moves: theme === "all" && random.chance(1, 4), moveEveryMs: 200 },
    ...{ ticks: 2_000, faultEveryMs: 500, quietMs: 8_000, leaseMs: 180, linkPatienceMs: 300 },
    ...{ requestTimeoutMs: 500, sessionGraceMs: 300, sessionTimeoutMs: 500 },
    ...{ diskUsMost: random.pick([200, 2_000]), delayUsMost: random.pick([300, 2_000]) },
    ...{ checkpointBytes: random.pick([5_000, 4_000_000]), mode: "stream", lateOdds: 0 },
    ...{ emptyDisks: false, redlock: false, split: false },
    // A stopping node sends no snapshot, so its successor relies on the log that production keeps.
    ...(theme === "restarts" ? { keptEntries: CATCH_UP_ENTRIES_MAX } : {}),
  };
}
