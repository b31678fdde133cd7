/** The results of one run of `npm run bench`, as `--json` writes them. */
import type { CostRow } from "./cost/cost.ts";
import type { DeployedCost } from "./cost/deployed-results.ts";
import type { DeploymentsReport } from "./deployments/results.ts";
import type { FairnessRow } from "./fairness/fairness.ts";
import type { FaultRow } from "./faults/faults.ts";
import type { FollowerResult } from "./followers/followers.ts";
import type { Machine } from "./machine.ts";
import type { MicroResult } from "./microbenchmarks.ts";
import type { FleetReport, OverloadReport } from "./overload/results.ts";
import type { PeakRow } from "./peak/results.ts";
import type { PeersReport } from "./peers/results.ts";
import type { ComparisonRow, FigureRow, LoadRow } from "./report.ts";
import type { GrowthReport } from "./scale/growth-results.ts";
import type { ScaleRow } from "./scale/scale.ts";
import type { SoakRow } from "./soak/soak.ts";
import type { HonestRow, TenantRow } from "./tenants/results.ts";
import type { TrafficRow } from "./traffic/traffic.ts";

export interface Report {
  readonly date: string;
  readonly command: string;
  readonly short: boolean;
  readonly rounds: number;
  readonly machine: Machine;
  readonly versions: {
    readonly node: string;
    readonly paxlock: string;
    /** Null outside a Git checkout, and if `src` has uncommitted changes. */
    readonly commit: string | null;
    redis: string | null;
  };
  redis: readonly ComparisonRow[] | null;
  memory: readonly FigureRow[] | null;
  cost: readonly CostRow[] | null;
  deployedCost: readonly DeployedCost[] | null;
  heldCost: readonly DeployedCost[] | null;
  listing: readonly LoadRow[] | null;
  agent: readonly LoadRow[] | null;
  moves: readonly LoadRow[] | null;
  backup: readonly LoadRow[] | null;
  scale: readonly ScaleRow[] | null;
  growth: GrowthReport | null;
  peak: readonly PeakRow[] | null;
  overload: OverloadReport | null;
  fleet: FleetReport | null;
  tenants: readonly TenantRow[] | null;
  honest: readonly HonestRow[] | null;
  fairness: readonly FairnessRow[] | null;
  peers: PeersReport | null;
  deployments: DeploymentsReport | null;
  followerReads: readonly FollowerResult[] | null;
  followerWrites: readonly FollowerResult[] | null;
  traffic: readonly TrafficRow[] | null;
  faults: readonly FaultRow[] | null;
  soak: readonly SoakRow[] | null;
  queries: readonly LoadRow[] | null;
  embedded: readonly LoadRow[] | null;
  history: readonly LoadRow[] | null;
  readonly micro: MicroResult[];
}
