/** The statistics that INFO, SLOWLOG and TENANT report. They describe this node's view, which may be stale. */
import type { GroupId, Millis, NodeId } from "../base/ids.ts";

/** Counters are totals since startup, or since CONFIG RESETSTAT where that command resets them. */
export interface ServerStatistics {
  readonly connectionsReceived: number;
  readonly connectionsRejected: number;
  /** The agents that now have streams on this node, and those streams. */
  readonly agents: number;
  readonly streams: number;
  /** The links of agents, including idle ones. Each counts against `maxclients`, like each stream. */
  readonly links: number;
  readonly streamsResumed: number;
  readonly commandsProcessed: number;
  readonly inputBytes: number;
  readonly outputBytes: number;
  readonly errorReplies: number;
  /** The requests that have met a bug, which closed their connections. */
  readonly internalErrors: number;
  readonly expiredKeys: number;
  readonly keyspaceHits: number;
  readonly keyspaceMisses: number;
  readonly scriptsCached: number;
  readonly commits: number;
  readonly commitMicroseconds: number;
  /** False while writes to this node's disk are failing. */
  readonly diskWorks: boolean;
  /** True while a file in the data directory is known to be damaged. */
  readonly isDiskDamaged: boolean;
  /** The number of times that a file was found damaged since the start. */
  readonly damagedFiles: number;
}

export interface GroupStatistics {
  readonly group: GroupId;
  readonly appliedIndex: number;
  readonly chosenIndex: number;
  /** Formatted as `round.node`, or `-` if there is no ballot yet. */
  readonly ballot: string;
  /** 0 if no leader is known. */
  readonly leader: NodeId;
  /** True if the group has had no leader for longer than a normal failover takes. */
  readonly leaderless: boolean;
  /** True if the group rejects writes because too few of its members have a working disk. */
  readonly refusesWrites: boolean;
  /** The number of early answers from the local replica. */
  readonly earlyAnswers: number;
  /** The number of members whose state differs from that of the local replica. */
  readonly mismatches: number;
  readonly isQuarantined: boolean;
  /** True if the group has failed for all nodes while other groups work. It then does not affect readiness. */
  readonly isDownEverywhere: boolean;
  /** True if this node has a replica of the group. */
  readonly isHosted: boolean;
  readonly logBytes: number;
  /** For each database: `[keys, keys with an expiry, average TTL in ms]`. */
  readonly keyspace: ReadonlyMap<number, readonly [number, number, number]>;
}

export interface LockStatistics {
  /** Queued lock requests of this node's clients. */
  readonly requests: number;
  /** Blocked LOCK.WATCH and LOCK.TICKET commands of this node's clients. */
  readonly watchers: number;
  /** Lock sessions of this node's clients. */
  readonly sessions: number;
  /** Ended sessions and withdrawn requests that this node still has to report to their groups. */
  readonly cleanups: number;
  /** Queued lock requests in the whole cluster. */
  readonly waiters: number;
  /** Deadlocks that this node has broken as the leader of the first group. */
  readonly deadlocks: number;
}

export interface TrackingStatistics {
  readonly clients: number;
  readonly keys: number;
  /** The number of tracked (key, client) pairs. */
  readonly items: number;
  readonly prefixes: number;
}

/** The totals of a tenant, or of a user without a tenant, in this node's fair queue. */
export interface FlowStatistics {
  /** The estimated work of its commands and deliveries. */
  readonly workMs: Millis;
  /** The sum of the times for which its commands have waited to start. */
  readonly waitedMs: Millis;
  /** The number of its commands that are waiting to start. */
  readonly queued: number;
}

/** Like {@link FlowStatistics}, with the times of the last second only. */
export type FlowLoad = FlowStatistics;

/** Covers all nodes. */
export interface TenantUsage extends StoredUsage, FlowLoad {
  /** Requests per second, including rejected requests. */
  readonly rate: number;
}

export interface StoredUsage {
  readonly locks: number;
  readonly waiters: number;
  readonly bytes: number;
  /** The number of keys that have a lease. */
  readonly leased: number;
  /** The average remaining time of those leases. */
  readonly averageLeftMs: Millis;
}

/** One entry of SLOWLOG GET. */
export interface SlowEntry {
  readonly id: number;
  readonly wallSeconds: number;
  readonly microseconds: number;
  readonly args: readonly string[];
  readonly address: string;
  readonly clientName: string;
  /** The database of the connection. */
  readonly db: number;
}

/** Counts the keys in all databases of the groups. */
export function totalKeys(groups: readonly GroupStatistics[]): number {
  return groups
    .flatMap(({ keyspace }) => [...keyspace.values()])
    .reduce((sum, [keys]) => sum + keys, 0);
}
