/** The parameters and results of a client process. It prints one line of JSON per step. */
import type { ClientKind, Login } from "./clients/contract.ts";
import type { Latency } from "./latency.ts";
import type { Settling } from "./warm-up.ts";

/** The warm-up time and the measured time of a step. */
export interface Duration {
  readonly warmUpMs: number;
  /** Extends the warm-up until the throughput is steady. */
  readonly settling?: Settling;
  readonly measureMs: number;
}

/** Workers that acquire and release their own locks, over one connection per server. */
export interface PairsStep extends Duration {
  readonly kind: "pairs";
  readonly workers: number;
}

/** Workers that compete for a few locks, each on its own connection. */
export interface ContendedStep extends Duration {
  readonly kind: "contended";
  readonly workers: number;
  readonly locks: number;
  /** How long a worker keeps a lock. */
  readonly holdMs: number;
}

/** Connections that each take a lock at every interval and keep it for longer than that. */
export interface HeldStep extends Duration {
  readonly kind: "held";
  readonly connections: number;
  readonly everyMs: number;
  readonly holdMs: number;
}

export type Step = PairsStep | ContendedStep | HeldStep;

export interface ClientOrder {
  readonly client: ClientKind;
  readonly login?: Login | undefined;
  /** The ports for each connection; connections take them in turn. */
  readonly targets: readonly (readonly number[])[];
  /** The target of the first connection. It varies, so that a single worker is not always connected to the leader. */
  readonly firstTarget: number;
  /** The server processes whose CPU time and memory are measured. */
  readonly serverPids: readonly number[];
  /** The statistics file of the servers' disk, from `findDevice`. Null if it is unknown. */
  readonly device: string | null;
  /** The key prefix. It must be new, because the locks of an earlier run may be held until their leases expire. */
  readonly name: string;
  readonly steps: readonly Step[];
}

/** The results of one step. */
export interface StepResult {
  /** The lock/unlock pairs in the measured period. */
  readonly pairs: number;
  readonly seconds: number;
  /** The time from the request to the grant. For a {@link HeldStep}, it starts at the request's scheduled time. */
  readonly acquire: Latency;
  /** The time from the release request to its reply. */
  readonly release: Latency;
  /** The CPU time in the measured period, in seconds. */
  readonly clientSeconds: number;
  readonly serverSeconds: number;
  /** The bytes that the whole device wrote in the measured period, or null if unknown. */
  readonly deviceBytes: number | null;
  /** Memory of the servers at the end. */
  readonly serverResidentBytes: number;
  /** The lowest and the highest number of grants that any worker received. */
  readonly fewestTurns: number;
  readonly mostTurns: number;
  /** Locks held at the end of the time measured. */
  readonly heldAtEnd: number;
  /** The scheduled requests that were skipped because their connection was still busy with an earlier one. */
  readonly missed: number;
  /** True if the throughput was still rising when {@link Duration.settling} reached its limit. */
  readonly wasRising: boolean;
}

/** The parameters of a client process that runs while the parent kills a server. */
export interface OutageOrder {
  readonly client: ClientKind;
  readonly targets: readonly (readonly number[])[];
  readonly name: string;
  /** Each worker has its own connection and keys. */
  readonly workers: number;
  /** How long the load runs before the kill. Default 0. */
  readonly warmUpMs?: number;
}

/** The results that the client process prints when it exits. */
export interface OutageResult {
  /** For each worker, the longest time between two grants in a row, in ms. */
  readonly gapsMs: readonly number[];
  /** Attempts that failed or took too long. */
  readonly failed: number;
}

/** Printed once every worker of an outage run has received its first grants. */
export const READY = "ready\n";
/** Sent to the client process after a server has been killed. */
export const KILLED: NodeJS.Signals = "SIGUSR2";
