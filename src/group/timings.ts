/** The timeouts and intervals of a node. Most are checked once per tick, so they are accurate to one tick. */
import type { Millis } from "../base/ids.ts";
import { STORAGE_PATIENCE_MS, STORAGE_RETRY_MS } from "../base/limits.ts";

export const DEFAULT_TIMINGS = {
  /** The interval of the tick that drives Paxos, timeouts and policies. */
  tickMs: 50,
  /** The time after which a request fails with a timeout error. */
  requestTimeoutMs: 5_000,
  /** Forwarded operations are resent if the leader has not replied to any of them for this long. */
  forwardRetryMs: 2_000,
  /** The delay before a failed disk write is retried. */
  storageRetryMs: STORAGE_RETRY_MS,
  /** How long a write waits for a failing disk before its client gets an UNKNOWN error. */
  storagePatienceMs: STORAGE_PATIENCE_MS,
  /** If a commit takes longer than this, the disk counts as unhealthy and the node gives up leadership. */
  diskPatienceMs: 2_000,
  /** How long a node must be much slower than the others to count as degraded, and as fast to count as recovered. */
  healthMs: 3_000,
  /** The interval at which the leadership and membership policies run. */
  policyMs: 200,
  /** How long a preferred leader must be connected and caught up before leadership returns to it. */
  steadyMs: 5_000,
  /** The minimum time between two leadership transfers to preferred leaders. */
  handbackIntervalMs: 500,
  /** How long a stopping node tries to transfer leadership. */
  stopHandoverMs: 3_000,
  /** A snapshot transfer is aborted if it makes no progress for this long. Slow chunks lengthen the timeout. */
  snapshotPatienceMs: 5_000,
  /** How long a session outlives its connection. */
  sessionGraceMs: 3_000,
  /** The sessions of a node end if the node is silent for this long. */
  sessionTimeoutMs: 5_000,
  /** How long a PAXOS.* command waits for other nodes. */
  adminTimeoutMs: 5_000,
  /** How long a PAXOS.* command waits for an obstacle that is usually brief, such as a late reply, before it fails. */
  adminPatienceMs: 2_000,
  /** How long PAXOS.REMOVENODE waits for a node to be drained. The drain continues afterwards. */
  drainTimeoutMs: 60_000,
  /** The balancing interval: how long the nodes must be unchanged, and the load measured, before the balancer acts. */
  balanceMs: 10_000,
  /** The replicas of a node are replaced once it has failed for this long. */
  replaceAfterMs: 600_000,
  /** The interval at which group 0 records the counters of all groups, from which PAXOS.ABANDON computes safe tokens. */
  counterMarkMs: 60_000,
} as const;

/** The load is averaged over this many balancing intervals. */
export const WINDOW_INTERVALS = 3;

/** For this many balancing intervals, a moved slot stays where it is, and slots used together are remembered. */
export const COOLDOWN_INTERVALS = 60;

export type Timings = { readonly [Name in keyof typeof DEFAULT_TIMINGS]: Millis };
