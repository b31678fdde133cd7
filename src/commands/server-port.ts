/** The interface through which commands such as INFO, CONFIG and CLIENT use the running node. `server/` implements it. */
import type { ClusterIdentity } from "../base/identity/cluster-identity.ts";
import type { ClientDescription } from "../base/identity/client-identity.ts";
import type { SlotRange } from "../base/slots/hash-slot.ts";
import type { HistoryStatus } from "../base/history-sink.ts";
import type { HistoryQueryPort } from "../base/history-query.ts";
import type { GroupId, NodeId } from "../base/ids.ts";
import type { KeySlots } from "../base/slots/key-slots.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import type { KeyCounts } from "../machine/keyspace/slot-counts.ts";
import type { TenantRecord } from "../machine/access/tenants.ts";
import type { UserRecord } from "../machine/access/users.ts";
import type { NodeStatus, RestoreStatus } from "../admin/status.ts";
import type { LockStatisticsPort } from "../statistics/report.ts";
import type { ClientNode } from "./plan.ts";
import type { Denial, Session, TrackingOptions } from "./session.ts";
import type {
  FlowStatistics,
  GroupStatistics,
  LockStatistics,
  ServerStatistics,
  SlowEntry,
  TenantUsage,
  TrackingStatistics,
} from "./statistics.ts";
import type { UsersState } from "./access/unconfirmed-users.ts";

export interface ServerPort {
  readonly version: string;
  /** 40 hex digits, generated at each start. */
  readonly runId: string;
  /** One more than the highest group id. After a split, some of the lower ids belong to another cluster. */
  readonly groups: number;
  /** The lowest feature level of any group, see `feature-level.ts`. */
  featureLevel(): number;
  readonly nodeId: NodeId;
  /** The cluster's name. */
  readonly cluster: string;
  identity(): ClusterIdentity;
  /** The master name that SENTINEL MASTERS lists. A client that asks for a specific master may use any name. */
  readonly sentinelMaster: string;
  /** False if address discovery on the Sentinel port needs no login. */
  readonly sentinelAuth: boolean;
  /** Records that a client in this database follows the master under this name. */
  rememberMasterName(db: number, name: string): void;
  /** The number of cluster members, including this node. */
  nodes(): number;
  /** The IDs of all members that this node has ever been linked with, including removed ones. */
  metNodes(): Iterable<NodeId>;
  /** Returns the reason why this node does not count towards majorities, or null. */
  votingProblem(): string | null;
  /** Returns the reason why this node is too degraded to serve clients, or null. */
  unreadiness(): string | null;
  /** True if this node has known a leader of every required group since it started. */
  hasFoundLeaders(): boolean;
  /** True once a node that stops or is being removed has delivered its last replies. */
  isEvacuated(): boolean;
  readonly startedAtMs: number;
  monotonicMs(): number;
  wallMicroseconds(): bigint;
  /** Returns a random integer below 2^32. */
  random(): number;
  readonly slots: SlotsPort;
  readonly foreign: ForeignPort;
  readonly routes: ClientRoutesPort;
  sessions(): Iterable<Session>;
  readonly pubsub: PubSubPort;
  readonly locks: LockPort;
  readonly tracking: TrackingPort;
  readonly monitors: MonitorPort;
  readonly pause: PausePort;
  /** Charges a connection to the tenant that it logs in to (`db` 0 for none). False if the tenant has used up its share. */
  admit(id: number, db: number): boolean;
  /** Closes a connection after its pending replies have been written. */
  kill(id: number): void;
  statistics(): ServerStatistics;
  /** The node count that the load needs. Null unless this node runs the balancer and has measured the load. */
  desiredNodes(): number | null;
  history(): HistoryStatus;
  /** What PAXOS.STATUS reports. */
  status(): NodeStatus;
  /** Null unless a restore or abandon keeps some keys from being served. */
  restoreStatus(): RestoreStatus | null;
  /** Null unless the node must reject all commands on keys. It is cheap enough to call for each command. */
  incompleteRestore(): "awaiting" | "loading" | null;
  groupStatistics(): readonly GroupStatistics[];
  resetStatistics(): void;
  /** Memory usage in bytes. `state` is the size of all keys and values, and `stateMax` is its limit. */
  memory(): {
    readonly resident: number;
    readonly heap: number;
    readonly peak: number;
    readonly state: number;
    readonly stateMax: number;
  };
  processId(): number;
  cpuSeconds(): { readonly user: number; readonly system: number };
  /** The TCP port for clients. */
  readonly port: number;
  /** The data directory. */
  readonly directory: string;
  /** Empty if the node was started without a configuration file. */
  readonly configFile: string;
  /** This node's `--election-timeout`. */
  readonly electionTimeoutMs: number;
  /** This node's `--requirepass`, or an empty string. */
  password(): string;
  /** Returns this node's copy of a user, or null. Records are immutable: changing a user replaces the record. */
  user(name: string): UserRecord | null;
  /** Returns whether the permissions of a logged-in user can be trusted yet. */
  usersState(user: string): UsersState;
  readonly aclLog: AclLogPort;
  readonly tenants: TenantPort;
  readonly historyQueries: HistoryQueryPort;
  readonly lockStatistics: LockStatisticsPort;
  /** The parameters for CONFIG GET, named and formatted as in Redis. */
  config(): ReadonlyMap<string, string>;
  /** Sets all parameters or none, and records the change in the history. Returns null, or the complete error text. */
  setConfig(
    pairs: readonly (readonly [name: string, value: string])[],
    client: ClientDescription,
  ): string | null;
  slowLog(): readonly SlowEntry[];
  resetSlowLog(): void;
  /** Returns the source of a cached script, or null if this node does not know the script. */
  script(sha: string): string | null;
  /** Both hash functions take a latin-1 string and return lower-case hex. */
  sha1(text: string): string;
  sha256(text: string): string;
  /** The time of the last durable checkpoint, in Unix seconds. */
  lastCheckpointSeconds(): number;
  /** The time of the last completed backup in Unix seconds, or 0. */
  lastBackupSeconds(): number;
}

/**
 * Each method returns an error if a split has given the database, user or tenant to another
 * cluster, or null.
 */
export interface ForeignPort {
  databaseError(db: number): ErrorReply | null;
  userError(name: string): ErrorReply | null;
  tenantError(name: string): ErrorReply | null;
}

/** The distribution of keys over groups and hash slots. The results may be stale. */
export interface SlotsPort {
  /** The number of groups with which the cluster was bootstrapped. */
  readonly foundingGroups: number;
  /** Returns the group that owned the key before any slot moved. */
  firstGroupOf(key: string): GroupId;
  ownedBy(group: GroupId): KeySlots;
  /** True if a single group owns all slots of the database. */
  isInOneGroup(db: number): boolean;
  /** Maps each tenant's name to its database. */
  tenantDatabases(): ReadonlyMap<string, number>;
  /** Finds the row id at which a page of about `count` keys and locks after `cursor` ends, over all groups. */
  pageEnd(db: number, cursor: number, count: number, done: (row: number) => void): void;
  /** Counts the keys in some ranges of hash slots, but only in the groups that have a replica on this node. */
  countHostedKeys(db: number, ranges: readonly SlotRange[]): KeyCounts;
  /** Counts the keys in some ranges of hash slots in all groups. */
  countKeys(
    db: number,
    ranges: readonly SlotRange[],
    done: (count: number | ErrorReply) => void,
  ): void;
  /** Picks a random key in some ranges of hash slots. The result is null if they hold no key. */
  randomKey(
    db: number,
    ranges: readonly SlotRange[],
    done: (key: string | null | ErrorReply) => void,
  ): void;
}

/** This node's Pub/Sub subscriptions, for PUBSUB. */
export interface Subscriptions {
  /** The channels that have a subscriber, not counting pattern subscriptions. */
  channels(): Iterable<string>;
  /** The distinct patterns that have a subscriber. */
  patterns(): Iterable<string>;
  /** Counts a channel's subscribers, not counting pattern subscriptions. */
  subscribers(channel: string): number;
  shardChannels(): Iterable<string>;
  shardSubscribers(channel: string): number;
}

export interface PubSubPort {
  channelCount(): number;
  /** The number of distinct patterns. */
  patternCount(): number;
  shardChannelCount(): number;
  /**
   * Sends a message to the subscribers on all nodes, and returns the number of receivers on this node. Returns null,
   * and delivers nothing, if the peer connections have no buffer space for the message. Returns undefined if the
   * delivery continues later, and then passes the number to `late`.
   */
  publish(
    channel: string,
    message: string,
    sharded: boolean,
    late?: (receivers: number) => void,
  ): number | null | undefined;
  /** Removes all subscriptions of a connection without sending confirmations. */
  leaveAll(session: Session): void;
}

/** Client-side caching (CLIENT TRACKING). */
export interface TrackingPort {
  /** Enables tracking or changes its options. New prefixes are added to the existing ones. */
  turnOn(session: Session, options: TrackingOptions): void;
  turnOff(session: Session): void;
  statistics(): TrackingStatistics;
}

/** The connections in MONITOR mode. */
export interface MonitorPort {
  /** True if at least one connection is monitoring. */
  readonly isOn: boolean;
  start(session: Session): void;
  stop(session: Session): void;
  /** Sends a line to every monitor except `about`, the client that ran the command. */
  show(line: string, about: Session): void;
}

/** CLIENT PAUSE on this node. */
export interface PausePort {
  start(milliseconds: number, mode: "all" | "write"): void;
  end(): void;
}

/** The blocked requests and lock sessions of this node's clients. */
export interface LockPort {
  /** Ends a connection's blocking command with nil (`timeout`) or an error. False if the connection is not blocked. */
  unblock(id: number, how: "timeout" | "error"): boolean;
  /** Ends a connection's lock session, as if the connection had closed. */
  endSession(session: Session): void;
  statistics(): LockStatistics;
}

/** Tenants and their rate limits. A tenant is identified by its database number. */
export interface TenantPort {
  /** The tenant's name and its RATE, which is Infinity if it is not set. Null if the database has no tenant. */
  rate(db: number): { readonly name: string; readonly rate: number } | null;
  /** The tenant's NXWAIT and NXWAITKEYS. Each is null if it is not set, or if the database has no tenant. */
  nxWait(db: number): { readonly waitMs: number | null; readonly keys: string | null };
  /** True if the cluster has at least one tenant. */
  exist(): boolean;
  /** Returns the named tenant's database, or null if there is no such tenant. */
  database(name: string): number | null;
  usage(db: number): TenantUsage;
  /** The tenants, and the users without a tenant, that have recently used this node. */
  flows(): readonly (readonly [owner: { tenant: string } | { user: string }, FlowStatistics])[];
  /** This node's copy of all tenant records. */
  records(): readonly (readonly [name: string, record: TenantRecord])[];
}

/** A failed login or permission check, as ACL LOG records it. */
export interface Refusal extends Omit<Denial, "reason"> {
  readonly reason: "auth" | Denial["reason"];
  /** Whether the command came from a script, from a transaction or directly from the client. */
  readonly context: "lua" | "multi" | "toplevel";
  readonly user: string;
}

/** This node's ACL LOG, implemented in `acl-log.ts`. */
export interface AclLogPort {
  /** Adds an entry. For a client without a session, such as an HTTP client, pass its CLIENT INFO line. */
  note(refusal: Refusal, client: Session | string, server: ServerPort): void;
  clear(): void;
  /** Returns up to `count` entries, newest first. */
  show(count: number, server: ServerPort): Reply;
}

export interface NodeRange extends SlotRange {
  readonly node: ClientNode;
}

/** Where clients should send their requests. Each tenant has its own routes. */
export interface ClientRoutesPort {
  /** Returns the hash slots and hosts of each group. The hosts are empty while placement is off. */
  groups(
    db: number,
  ): readonly { readonly ranges: readonly SlotRange[]; readonly hosts: readonly number[] }[];
  /** Returns the peer addresses of all members, sorted by node id. */
  peerAddresses(): readonly string[];
  /** Returns the slot table of the Cluster port, in ascending order. */
  table(db: number): readonly NodeRange[];
  /** Returns the hash slots that this node advertises; null if it has no Cluster port, or is the only node with one. */
  ownSlots(db: number): readonly SlotRange[] | null;
  /** Returns the node that a MOVED reply should name, or null if this node should serve the slot. */
  redirectTarget(db: number, slot: number): ClientNode | null;
  /** False if {@link redirectTarget} always returns null. */
  readonly redirects: boolean;
}
