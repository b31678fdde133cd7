/** The results of the tenant benchmark. */

/** The latencies are those of the quiet tenant. The errors and lost locks include those of all honest applications. */
export interface Round {
  /** The p99 latency from the third second on, with and without the noisy tenant. */
  readonly p99Ms: number;
  readonly undisturbedMs: number;
  readonly longestMs: number;
  readonly errors: number;
  readonly lostLocks: number;
  readonly elections: number;
  /** The noisy tenant's usage in the last second: requests, including refused ones, and estimated work. */
  readonly noisyRequests: number;
  readonly noisyWorkMs: number;
  /** The CPU time of all nodes. */
  readonly cpuMs: number;
}

export interface TenantRow {
  readonly workload: string;
  readonly groups: number;
  /** True if the noisy tenant has a RATE. */
  readonly hasRate: boolean;
  readonly rounds: Round[];
}

export interface HonestCounts {
  readonly completed: number;
  readonly errors: number;
  readonly lostLocks: number;
}

/** An honest application that is alone on new nodes. */
export interface HonestRow {
  readonly application: string;
  readonly limited: HonestCounts;
  readonly unlimited: HonestCounts;
}
