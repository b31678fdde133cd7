/** The sizes and durations of a comparison. */
import type { ContendedStep, Duration, HeldStep, PairsStep } from "./order.ts";
import type { Settling } from "./warm-up.ts";

export interface PeersScale {
  readonly pairs: readonly PairsStep[];
  readonly contended: readonly ContendedStep[];
  readonly held: readonly HeldStep[];
  /** Run once before the rounds on each system. */
  readonly warmUp: PairsStep | null;
  /** `pairs` and `contended` apply when servers with a just-in-time compiler first get that workload. */
  readonly settling: Readonly<Record<"pairs" | "contended" | "brief" | "growth", Settling>>;
  /** Each runs on a Paxlock cluster that has just started. */
  readonly fresh: { readonly pairs: PairsStep; readonly contended: ContendedStep };
  /** The number of concurrent client processes. Use more than one only in runs that do not check targets. */
  readonly clientsAtOnce: number;
  readonly failover: {
    readonly trials: { readonly killed: number; readonly frozen: number };
    readonly workers: number;
    readonly warmUpMs: number;
  };
  readonly growth: {
    readonly workers: number;
    readonly duration: Duration;
    readonly locks: readonly [few: number, many: number];
    readonly groups: readonly [few: number, many: number];
  };
}

const CONTENDED: Duration = { warmUpMs: 700, measureMs: 1_500 };
const FRESH: Duration = { warmUpMs: 0, measureMs: 10_000 };
const HELD: Duration = { warmUpMs: 3_500, measureMs: 4_000 };

export const FULL_SCALE: PeersScale = {
  pairs: [1, 10, 100, 500, 2_000].map((workers) => ({
    kind: "pairs",
    workers,
    warmUpMs: 500,
    measureMs: 1_200,
  })),
  contended: [0, 50].map((holdMs) => ({
    kind: "contended",
    workers: 1_500,
    locks: 15,
    holdMs,
    ...CONTENDED,
  })),
  held: [{ kind: "held", connections: 5_000, everyMs: 1_000, holdMs: 2_000, ...HELD }],
  warmUp: { kind: "pairs", workers: 100, warmUpMs: 0, measureMs: 200 },
  settling: {
    pairs: { windowMs: 1_500, windowsMax: 8 },
    // Contention completes few pairs per second, so its code takes longest to be compiled.
    contended: { windowMs: 4_000, windowsMax: 5 },
    brief: { windowMs: 300, windowsMax: 8 },
    // With many groups, throughput rises for half a minute, and too slowly for short windows to notice.
    growth: { windowMs: 10_000, windowsMax: 6 },
  },
  fresh: {
    pairs: { kind: "pairs", workers: 100, ...FRESH },
    contended: { kind: "contended", workers: 1_500, locks: 15, holdMs: 0, ...FRESH },
  },
  clientsAtOnce: 1,
  failover: { trials: { killed: 5, frozen: 3 }, workers: 60, warmUpMs: 1_000 },
  growth: {
    workers: 100,
    duration: { warmUpMs: 1_000, measureMs: 2_500 },
    locks: [1_000, 1_000_000],
    groups: [1, 64],
  },
};

const MOMENT: Duration = { warmUpMs: 100, measureMs: 200 };
const MOMENTS: Settling = { windowMs: 30, windowsMax: 3 };

export const SHORT_SCALE: PeersScale = {
  pairs: [1, 10].map((workers) => ({ kind: "pairs", workers, ...MOMENT })),
  contended: [0, 50].map((holdMs) => ({
    kind: "contended",
    workers: 12,
    locks: 3,
    holdMs,
    warmUpMs: 100,
    measureMs: 500,
  })),
  held: [
    {
      kind: "held",
      connections: 20,
      everyMs: 250,
      holdMs: 500,
      warmUpMs: 600,
      measureMs: 400,
    },
  ],
  warmUp: null,
  settling: { pairs: MOMENTS, contended: MOMENTS, brief: MOMENTS, growth: MOMENTS },
  fresh: {
    pairs: { kind: "pairs", workers: 10, ...MOMENT },
    contended: { kind: "contended", workers: 12, locks: 3, holdMs: 0, ...MOMENT },
  },
  clientsAtOnce: 4,
  failover: { trials: { killed: 1, frozen: 1 }, workers: 6, warmUpMs: 0 },
  growth: { workers: 10, duration: MOMENT, locks: [100, 1_000], groups: [1, 4] },
};
