/** The results of the tenant benchmark. */

/** The quiet tenant's results in one round. */
export interface Round {
  /** The p99 latency from the third second on, with and without the noisy tenant. */
  readonly p99Ms: number;
  readonly undisturbedMs: number;
  readonly longestMs: number;
  readonly errors: number;
  readonly lostLocks: number;
  readonly elections: number;
  /** The CPU time of all nodes. */
  readonly cpuMs: number;
}

export interface TenantRow {
  readonly workload: string;
  readonly groups: number;
  readonly rounds: Round[];
}
