/** The time series that a node records and the dashboard charts. `answers.ts` describes the fields. */

export const TREND_INTERVAL_MS = 5_000;
export const TREND_KEPT_MS = 3_600_000;

export interface NamedErrorRate {
  readonly code: string;
  readonly cause: string;
  readonly tenant: string | null;
  readonly perSecond: number;
}

export interface ClusterPoint {
  readonly timeMs: number;
  readonly members: number;
  readonly nodes: number;
  readonly commandsPerSecond: number;
  readonly errorsPerSecond: number;
  readonly topErrors: readonly NamedErrorRate[];
  readonly connections: number;
  readonly keys: number;
  readonly waiters: number;
  readonly stateBytes: number;
  readonly acquireP50Ms: number | null;
  readonly acquireP99Ms: number | null;
  readonly waitP50Ms: number | null;
  readonly waitP99Ms: number | null;
}

export interface TenantPoint {
  readonly timeMs: number;
  readonly rate: number;
  readonly locks: number;
  readonly waiters: number;
  readonly bytes: number;
}
