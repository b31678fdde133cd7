/**
 * A command is data and a parser; connection and server commands also have the code that they run.
 *
 * A command never touches a socket, a log or another connection by itself. It is given the
 * arguments and the session, and answers with a {@link Plan}; `server` carries the plan out.
 */
import type { SlotRange } from "../base/hash-slot.ts";
import type { GroupId, Millis, NodeId } from "../base/ids.ts";
import type { ErrorReply, Reply } from "../base/reply.ts";
import type { ElementRequest } from "../machine/locks/elements.ts";
import type {
  LockAcquireAllOperation,
  LockAcquireOperation,
  LockDeadlocksOperation,
  LockEdgesOperation,
  LockStateOperation,
  LockTicketOperation,
} from "../machine/locks/lock-operation.ts";
import type { KeySlots } from "../base/key-slots.ts";
import type { Keyspace } from "../machine/keyspace/keyspace.ts";
import type { KeyCounts } from "../machine/keyspace/slot-counts.ts";
import type { CommandOperation, Operation, WatchedKey } from "../machine/operation.ts";
import type { ScriptCommand } from "../machine/script/port.ts";
import type { TenantRecord } from "../machine/tenants.ts";
import type { UserRecord } from "../machine/users.ts";

/** Execute in one named group. */
export interface GroupPlan {
  readonly kind: "group";
  readonly group: GroupId;
  readonly operation: Operation;
  readonly finish?: (reply: Reply) => Reply;
  /** The `ticketId` of the ticket that it is about: it goes to the group that has that by now. */
  readonly ticket?: number;
  /** The plan in its place once slots have moved. */
  readonly afterMoves?: () => EveryGroupPlan;
  /** The operation changes users: the reply waits until the change is in force on this node. */
  readonly changesAccess?: true;
}

/** Execute in every group; `merge` gets the answers in order of group. */
export interface EveryGroupPlan {
  readonly kind: "every-group";
  readonly operation: Operation;
  readonly merge: (replies: readonly Reply[]) => Reply;
  /** The answer in a transaction, which asks no other group. */
  readonly unasked?: () => Reply;
}

/** One step, and what its answer leads to: a reply ends the command, or further steps follow. */
export interface StepsPlan {
  readonly kind: "steps";
  readonly first: GroupPlan | EveryGroupPlan;
  readonly next: (reply: Reply) => Plan;
  /** The steps change a tenant: the reply waits until the change is in force on this node. */
  readonly changesAccess?: true;
}

/** Where keys are, as far as this node has applied the logs of the groups. */
export interface SlotsPort {
  /** How many groups the cluster was founded with. */
  readonly foundingGroups: number;
  /** The group that a key was in at first. */
  firstGroupOf(key: string): GroupId;
  ownedBy(group: GroupId): KeySlots;
  /** True when one group has all keys of a database. */
  isInOneGroup(db: number): boolean;
  /** The databases of tenants, by name. */
  tenantDatabases(): ReadonlyMap<string, number>;
  /** The row id up to which all groups together have some `count` keys and locks after `cursor`. */
  pageEnd(db: number, cursor: number, count: number): number;
  /** The number of keys of a database in a range of hash slots. */
  countsIn(db: number, range: SlotRange): KeyCounts;
  /** Some key of a database in a range of hash slots; null if there is none. */
  randomKeyIn(db: number, range: SlotRange): string | null;
}

/** The work that `server` does for one command. */
export type Plan =
  /** Answer at once. */
  | { readonly kind: "reply"; readonly reply: Reply }
  /**
   * Execute in the group of the operation's key or keys (see `operationKeys`), which are brought together
   * where they have several. `finish` turns the machine's answer into the reply.
   */
  | {
      readonly kind: "operation";
      readonly operation: Operation;
      readonly finish?: (reply: Reply) => Reply;
    }
  | GroupPlan
  | EveryGroupPlan
  | StepsPlan
  /** EVALSHA and EVAL: the server fills in the body where the group lacks it (see `ServerPort.script`). */
  | {
      readonly kind: "script";
      readonly sha: string;
      /** null for EVALSHA. */
      readonly body: string | null;
      readonly keys: readonly string[];
      readonly args: readonly string[];
      readonly readOnly: boolean;
      /** See `EvalOperation`; undefined where nothing is refused. */
      readonly access: string | undefined;
    }
  /** Planned when all that the connection has sent before is answered; what follows waits until this is, too. */
  | {
      readonly kind: "alone";
      readonly plan: () => Plan;
      /** The answer in a transaction, for which nobody else can be asked; left out where it is refused there. */
      readonly unasked?: () => Reply;
    }
  /** Reply from this node's own copy of the state, once it has everything that was acknowledged before the command. */
  | {
      readonly kind: "local-read";
      readonly read: () => Reply;
      /** The plan to use in a transaction, which is executed by a group. */
      readonly inTransaction: EveryGroupPlan;
    }
  /** Nothing is answered (CLIENT REPLY SKIP/OFF). */
  | { readonly kind: "silent" }
  /** Answer, then close this connection once it is written (QUIT, CLIENT KILL of itself). */
  | {
      readonly kind: "close";
      readonly reply: Reply | null;
      /** The reason, for the log. With a warning and no reply, the client also loses its unsent replies. */
      readonly warning?: string;
    }
  /** Answer nothing; stop the node in order (SHUTDOWN). */
  | { readonly kind: "shutdown" }
  /** Join or leave channels or patterns; none to leave stands for all. One frame answers each. */
  | SubscriptionPlan
  /** PUBLISH and SPUBLISH, once all that the connection has sent before has taken effect: see `publish`. */
  | PublishPlan
  /**
   * PUBSUB: every node answers `question` for its own subscribers, see `subscriptionsReply`; `merge` gets
   * the answers.
   */
  | {
      readonly kind: "subscriptions";
      readonly question: readonly string[];
      readonly merge: (answers: readonly Reply[]) => Reply;
    }
  /** Told of the nodes that answer, by ascending id: `merge` makes the answer of it. */
  | { readonly kind: "nodes"; readonly merge: (nodes: readonly ClientNode[]) => Reply }
  /** PAXOS.*: carried out by the replica, which may ask other nodes. `args[0]` is the name as sent. */
  | { readonly kind: "paxos"; readonly args: readonly string[] }
  | LockPlan;

/**
 * The work for a lock command that needs the connection, or waits. Without `finish`, the reply is that of the
 * machine.
 */
export type LockPlan =
  /**
   * LOCK.ACQUIRE, and LOCK.ACQUIREALL whose keys are of one group: execute in that group for this
   * connection, and answer when the request has come to its end. The server fills in who asks: the
   * operation has the fields of `NOBODY` of `lock-acquire-options.ts`.
   */
  | {
      readonly kind: "lock-wait";
      readonly operation: LockAcquireOperation | LockAcquireAllOperation;
      readonly finish?: (reply: Reply) => Reply;
    }
  /** BLPOP and its kin: execute in the group of the keys, and answer when there was an element or no time is left. */
  | {
      readonly kind: "element-wait";
      readonly operation: ElementRequest;
      readonly finish: (reply: Reply) => Reply;
      /** The answer in a transaction, where nobody waits, if there is none. */
      readonly none: Reply;
    }
  /**
   * LOCK.WATCH: answers the operation's `[version, state]` as soon as the version is above the
   * given one, nil when that has not come about in `waitMs`; 0 is answered at once.
   */
  | {
      readonly kind: "lock-watch";
      readonly operation: LockStateOperation;
      readonly version: number;
      readonly waitMs: Millis;
    }
  /**
   * LOCK.TICKET: executes the operation in a group; while the ticket is pending, again after each
   * change of it until `waitMs` is over.
   */
  | {
      readonly kind: "lock-ticket";
      readonly group: GroupId;
      readonly operation: LockTicketOperation;
      readonly waitMs: Millis;
      /** Asked first; left out where the user may name every key, and there are no tenants. */
      readonly check?: TicketCheck;
    }
  /** LOCK.SESSION: answers the session's id. `resume` is the id of the one to take over, or null. */
  | { readonly kind: "lock-session"; readonly resume: string | null }
  /** LOCK.DEADLOCKS: both operations in every group; `merge` gets the answers in order of group. */
  | {
      readonly kind: "lock-deadlocks";
      readonly edges: LockEdgesOperation;
      readonly cycles: LockDeadlocksOperation;
      readonly merge: (edges: readonly Reply[], cycles: readonly Reply[]) => Reply;
    };

/** Finds out whether a user may ask for a ticket, by the key that it stands for. */
export interface TicketCheck {
  /** A read that answers the key. */
  readonly operation: CommandOperation;
  /** The answer to the user who may not, or nil where there is no such ticket; undefined for one who may. */
  readonly refusal: (key: Reply) => Reply | undefined;
}

/** SUBSCRIBE and its like: carried out by the server, which knows who hears what. */
export interface SubscriptionPlan {
  readonly kind: "subscription";
  /** Also the first word of the frames that answer. */
  readonly verb:
    | "subscribe"
    | "unsubscribe"
    | "psubscribe"
    | "punsubscribe"
    | "ssubscribe"
    | "sunsubscribe";
  /** Channels or patterns, one character per byte. */
  readonly names: readonly string[];
}

/** A message for everybody who hears a channel. */
export interface PublishPlan {
  readonly kind: "publish";
  /** Both one character per byte. */
  readonly channel: string;
  readonly message: string;
  /** For a shard channel. */
  readonly sharded?: true;
}

/** The commands that a connection has sent since MULTI. */
export interface Transaction {
  readonly commands: (readonly string[])[];
  /** Their memory. */
  bytes: number;
  /** A command was refused before it was queued: EXEC does nothing. */
  isFlawed: boolean;
}

/** The options of CLIENT TRACKING ON, as a connection has sent them. */
export interface TrackingOptions {
  /** The id of the connection that is told instead; 0 for this one. */
  readonly redirect: number;
  /** It is told of all keys with its prefixes, not of those that it has read. */
  readonly broadcast: boolean;
  readonly prefixes: readonly string[];
  /** Reads count only behind CLIENT CACHING YES. */
  readonly optIn: boolean;
  /** Reads count unless they are behind CLIENT CACHING NO. */
  readonly optOut: boolean;
  /** It is not told of what it changes itself. */
  readonly noLoop: boolean;
}

/** The tracking of one connection. */
export interface SessionTracking extends TrackingOptions {
  /** CLIENT CACHING was given for the next command. */
  caching: boolean;
  /** The connection to be told instead was gone when there was something to tell. */
  readonly isRedirectBroken: boolean;
}

/** The keys that a connection watches. */
export interface Watched {
  /** By database and name. */
  readonly keys: Map<string, WatchedKey>;
  /** Their memory, those on their way included. */
  bytes: number;
}

/** The kind of server that a port is for its clients. */
export type Door = "plain" | "redlock" | "sentinel" | "cluster";

/** A node as its clients reach it. */
export interface ClientNode {
  readonly node: NodeId;
  readonly host: string;
  readonly ports: ReadonlyMap<string, number>;
  /** It leads the first group. */
  readonly leads: boolean;
}

/** Why a command is refused to a user, and what of it. */
export interface Denial {
  readonly reason: "command" | "key" | "channel";
  /** The full name of the command, or the key or channel. */
  readonly object: string;
}

/** The permissions of a user, see `access.ts`. */
export interface SessionAccess {
  /** As rules. */
  readonly text: string;
  /** Why a command may not be called with these arguments, or null. Its arity was checked. */
  denial(spec: CommandSpec, args: readonly string[]): Denial | null;
}

/** A refusal for ACL LOG. */
export interface Refusal extends Omit<Denial, "reason"> {
  readonly reason: "auth" | Denial["reason"];
  /** A script, a transaction, or neither. */
  readonly context: "lua" | "multi" | "toplevel";
  readonly user: string;
}

/** The refusals of this node, see `acl-log.ts`. */
export interface AclLogPort {
  /** A client without a session, such as an HTTP request, is given as its CLIENT INFO line. */
  note(refusal: Refusal, client: Session | string, server: ServerPort): void;
  clear(): void;
  /** So many entries at most, the newest first. */
  show(count: number, server: ServerPort): Reply;
}

/** A client connection as the cluster sees it. Commands read and change it; `server` owns it. */
export interface Session {
  readonly id: number;
  readonly address: string;
  readonly localAddress: string;
  readonly door: Door;
  readonly connectedAtMs: number;
  /** Monotonic time of the last command, for CLIENT LIST idle. */
  lastCommandAtMs: number;
  lastCommand: string;
  protocol: 2 | 3;
  db: number;
  /** The commands that count against a tenant's rate: of a request over HTTP the first one, of an administrator none. */
  rated: "each" | "next" | "none";
  name: string;
  libraryName: string;
  libraryVersion: string;
  user: string;
  authenticated: boolean;
  /** The permissions of the user; null where nothing is refused. */
  access: SessionAccess | null;
  noEvict: boolean;
  noTouch: boolean;
  /** The commands since MULTI; null outside a transaction. */
  transaction: Transaction | null;
  /** The keys that WATCH has noted; null before the first. */
  watched: Watched | null;
  /** Null while CLIENT TRACKING is off. */
  readonly tracking: SessionTracking | null;
  /** CLIENT REPLY: `skip` silences the next command only. */
  replyMode: "on" | "off" | "skip";
  /** It waits for a lock, or for news of one. */
  readonly blocked: boolean;
  /** It is shown the commands of others. */
  readonly isMonitor: boolean;
  /** How many channels, patterns and shard channels it is subscribed to. */
  readonly channels: number;
  readonly patterns: number;
  readonly shardChannels: number;
  /** Bytes, for CLIENT LIST. */
  readonly inputBytes: number;
  readonly outputBytes: number;
  readonly commandsProcessed: number;
}

/** One line of SLOWLOG. */
export interface SlowEntry {
  readonly id: number;
  readonly wallSeconds: number;
  readonly microseconds: number;
  readonly args: readonly string[];
  readonly address: string;
  readonly clientName: string;
}

/** Figures for INFO. All counters are totals since start unless said otherwise. */
export interface ServerStatistics {
  readonly connectionsReceived: number;
  readonly connectionsRejected: number;
  readonly commandsProcessed: number;
  readonly inputBytes: number;
  readonly outputBytes: number;
  readonly errorReplies: number;
  readonly expiredKeys: number;
  readonly keyspaceHits: number;
  readonly keyspaceMisses: number;
  readonly scriptsCached: number;
  readonly commits: number;
  readonly commitMicroseconds: number;
  /** True when the disk of this node takes writes, as far as it was tried. */
  readonly diskWorks: boolean;
}

/** One group, for INFO's Paxlock section. */
export interface GroupStatistics {
  readonly group: GroupId;
  readonly appliedSlot: number;
  readonly chosenSlot: number;
  /** `round.node`, `-` for none. */
  readonly ballot: string;
  /** The node known to lead; 0 for none. */
  readonly leader: NodeId;
  /** True when there has been none for longer than a failover takes. */
  readonly leaderless: boolean;
  /** True when writes are refused, because too few disks take them. */
  readonly refusesWrites: boolean;
  readonly logBytes: number;
  /** Keys per db, `[keys, keys with a deadline, average time left in ms]`. */
  readonly keyspace: ReadonlyMap<number, readonly [number, number, number]>;
}

/** The subscriptions of one node's clients, for PUBSUB. */
export interface Subscriptions {
  /** Channels that somebody is subscribed to by name. */
  channels(): Iterable<string>;
  /** Patterns that somebody is subscribed to, each once. */
  patterns(): Iterable<string>;
  /** How many connections are subscribed to the channel by name. */
  subscribers(channel: string): number;
  /** Shard channels that somebody is subscribed to. */
  shardChannels(): Iterable<string>;
  shardSubscribers(channel: string): number;
}

/** Publish and subscribe on this node, for INFO, PUBLISH and RESET. */
export interface PubSubPort {
  channelCount(): number;
  /** Patterns that differ. */
  patternCount(): number;
  shardChannelCount(): number;
  /**
   * Tells every subscriber, those of other nodes too; answers how many of this node heard it, or null
   * where the nodes have no room for it now and nobody was told.
   */
  publish(channel: string, message: string, sharded: boolean): number | null;
  /** Ends all subscriptions of a connection, without a word to it. */
  leaveAll(session: Session): void;
}

/** Client side caching on this node, for CLIENT TRACKING, RESET and INFO. */
export interface TrackingPort {
  /** Begins, or goes on with other options; prefixes are added to those that are there. */
  turnOn(session: Session, options: TrackingOptions): void;
  turnOff(session: Session): void;
  statistics(): TrackingStatistics;
}

/** The clients that MONITOR shows the commands of this node. */
export interface MonitorPort {
  /** True when there is one. */
  readonly isOn: boolean;
  start(session: Session): void;
  stop(session: Session): void;
  /** Shows a line to all but the client that it is about. */
  show(line: string, about: Session): void;
}

/** Figures for INFO, as of now. */
export interface TrackingStatistics {
  readonly clients: number;
  readonly keys: number;
  /** Keys, once for each client that has read them. */
  readonly items: number;
  readonly prefixes: number;
}

/** The lock requests and sessions of connections, for CLIENT UNBLOCK, RESET and INFO. */
export interface LockPort {
  /** Ends the wait of the connection with this id, with nil or with an error; false when it does not wait. */
  unblock(id: number, how: "timeout" | "error"): boolean;
  /** Ends the session of a connection as its close would. */
  endSession(session: Session): void;
  statistics(): LockStatistics;
}

/** Figures for INFO, as of now. */
export interface LockStatistics {
  /** Requests of this node's clients that wait for their turn. */
  readonly requests: number;
  /** LOCK.WATCH and LOCK.TICKET of this node's clients that wait for news. */
  readonly watchers: number;
  /** Sessions of this node's clients. */
  readonly sessions: number;
  /** Ended sessions and withdrawn requests that the groups were not told of yet. */
  readonly cleanups: number;
  /** Requests of all nodes that wait, as far as this node has applied. */
  readonly waiters: number;
  /** Deadlocks that this node has found and broken, as it led the first group. */
  readonly deadlocks: number;
}

/** The resources that a tenant uses, as this node knows them. */
export interface TenantUsage {
  /** Requests in a second, over all nodes: those that are refused count, too. */
  readonly rate: number;
  readonly locks: number;
  readonly waiters: number;
  readonly bytes: number;
  /** Keys that have a lease, and for how long on average. */
  readonly leased: number;
  readonly averageLeftMs: Millis;
}

/** Tenants by their databases. */
export interface TenantPort {
  /** Counts a request; answers why it is refused, or null. */
  request(db: number): ErrorReply | null;
  /** Counts a request that was admitted as `requests` more, see `tenant-cost.ts`. */
  charge(db: number, requests: number): void;
  /** The limit RATE, or Infinity. */
  rate(db: number): number;
  /** True where there are any. */
  exist(): boolean;
  /** The database of the tenant with this name; null where there is none. */
  database(name: string): number | null;
  usage(db: number): TenantUsage;
  /** All tenants with their records, as this node knows them. */
  records(): readonly (readonly [name: string, record: TenantRecord])[];
}

/** The running node, as server commands may use it. */
export interface ServerPort {
  readonly version: string;
  /** 40 hex digits, new at each start. */
  readonly runId: string;
  readonly groups: number;
  /** Every group has reached this feature level, see `feature-level.ts`. */
  featureLevel(): number;
  readonly nodeId: NodeId;
  /** The name of the cluster. */
  readonly cluster: string;
  /** The name of the master in SENTINEL MASTERS; a client that asks for one master may use any. */
  readonly sentinelMaster: string;
  /** False if address discovery on the Sentinel port needs no login. */
  readonly sentinelAuth: boolean;
  /** Records that a client in this database follows the master under this name. */
  rememberMasterName(db: number, name: string): void;
  /** How many nodes the cluster has, this one included. */
  nodes(): number;
  readonly startedAtMs: number;
  /** Monotonic and wall milliseconds; TIME needs microseconds. */
  monotonicMs(): number;
  wallMicroseconds(): bigint;
  /** A random number below 2^32, for RANDOMKEY. */
  random(): number;
  readonly slots: SlotsPort;
  /** The hash slots that this node advertises on the Cluster port; null if it advertises all, or has no such port. */
  advertisedSlots(): SlotRange | null;
  sessions(): Iterable<Session>;
  readonly pubsub: PubSubPort;
  readonly locks: LockPort;
  readonly tracking: TrackingPort;
  readonly monitors: MonitorPort;
  /** Counts a connection for the tenant that it logs in to (`db` 0 for none). False if the tenant has used up its share. */
  admit(id: number, db: number): boolean;
  /** Closes a connection once its replies so far are written. */
  kill(id: number): void;
  statistics(): ServerStatistics;
  groupStatistics(): readonly GroupStatistics[];
  resetStatistics(): void;
  /** Bytes of the process, and those of all keys and values with what these may take at most. */
  memory(): {
    readonly resident: number;
    readonly heap: number;
    readonly peak: number;
    readonly state: number;
    readonly stateMax: number;
  };
  processId(): number;
  cpuSeconds(): { readonly user: number; readonly system: number };
  /** The TCP port that serves clients, the data folder, the configuration file or an empty string. */
  readonly port: number;
  readonly directory: string;
  readonly configFile: string;
  /** This node's `--requirepass`, or an empty string. */
  password(): string;
  /** A user as this node knows it, null where there is none. Nobody changes a record. */
  user(name: string): UserRecord | null;
  readonly aclLog: AclLogPort;
  readonly tenants: TenantPort;
  /** CONFIG GET/SET by Redis's names; the values are strings as Redis prints them. */
  config(): ReadonlyMap<string, string>;
  /** CONFIG SET, all pairs or none: null when done, else the whole error text in Redis's words. */
  setConfig(pairs: readonly (readonly [name: string, value: string])[]): string | null;
  slowLog(): readonly SlowEntry[];
  resetSlowLog(): void;
  /** True when the script is known to this node, and its body. */
  script(sha: string): string | null;
  /** Lower-case hex SHA-1 of a latin-1 string. */
  sha1(text: string): string;
  /** The same for SHA-256. */
  sha256(text: string): string;
  /** Unix seconds of the last checkpoint that reached the disk. */
  lastCheckpointSeconds(): number;
}

/** One argument in COMMAND DOCS, in Redis's shape. */
export interface ArgumentSpec {
  readonly name: string;
  readonly type:
    | "string"
    | "integer"
    | "double"
    | "key"
    | "pattern"
    | "unix-time"
    | "pure-token"
    | "oneof"
    | "block";
  readonly token?: string;
  readonly since?: string;
  readonly deprecatedSince?: string;
  readonly optional?: boolean;
  readonly multiple?: boolean;
  readonly multipleToken?: boolean;
  readonly keySpecIndex?: number;
  readonly arguments?: readonly ArgumentSpec[];
}

/** Where a command has keys and what it does with them, as COMMAND INFO tells it. */
export interface KeySpec {
  /**
   * `RW`, `RO`, `OW` or `RM`, then `access`, `insert`, `update` or `delete`; `not_key` alone where clients of a
   * cluster choose the node by an argument that is no key.
   */
  readonly flags: readonly string[];
  /** The index of the argument that the search begins at; the name is 0. */
  readonly begin: number;
  readonly find: KeyRange | KeyCount;
  readonly notes?: string;
}

/** Keys up to the one `last` positions after the first, or counted from the end when negative. */
export interface KeyRange {
  readonly kind: "range";
  readonly last: number;
  readonly step: number;
}

/** A number of keys, then the keys. */
export interface KeyCount {
  readonly kind: "keynum";
}

/**
 * A data command is parsed to an operation for one group, or to an error. Redis checks some options only after it has
 * looked for the key: their error is sent only if the key exists.
 */
export type Parsed = Operation | ErrorReply | RefusedIfPresent;

/** Runs `operation`; nil, 0 and errors are the answer, anything else is answered with `refusal`. */
export interface RefusedIfPresent {
  readonly kind: "refused-if-present";
  readonly operation: Operation;
  readonly refusal: ErrorReply;
}

/**
 * A command or subcommand as data; dispatch, COMMAND, help and the command reference are derived from it.
 * It may run before AUTH if it has the flag `no_auth`, and in scripts unless it has `noscript`.
 */
export interface CommandSpec {
  /** Lower case; a subcommand is named `parent|sub`. */
  readonly name: string;
  /** As in Redis: the name counts; negative is "at least". */
  readonly arity: number;
  /** The arity that scripts find below the feature level that brought more options. */
  readonly arityBelow?: { readonly level: number; readonly arity: number };
  readonly flags: readonly string[];
  /** Without those that follow from the flags (`read`, `write`, `fast`, `slow`, `admin`…). */
  readonly categories: readonly string[];
  /** First key, last key, step; all 0 without keys. */
  readonly keys: readonly [number, number, number];
  readonly keySpecs?: readonly KeySpec[];
  /** The key flags of a call, where they depend on its options (`variable_flags`). */
  readonly keyFlags?: (args: readonly string[]) => readonly string[];
  /** Hints for clients of a cluster, as in Redis. */
  readonly tips?: readonly string[];
  /** The arguments that name channels, from the first one to this; a negative index counts from the end. */
  readonly channels?: { readonly last: number; readonly arePatterns: boolean };
  /** The pattern of the keys of which a call without keys shows what they hold. */
  readonly shownKeys?: (args: readonly string[]) => string;
  readonly group: string;
  readonly summary: string;
  readonly since: string;
  readonly complexity: string;
  readonly deprecatedSince?: string;
  readonly replacedBy?: string;
  readonly history?: readonly (readonly [string, string])[];
  readonly arguments?: readonly ArgumentSpec[];
  readonly subcommands?: readonly CommandSpec[];
  /**
   * Data commands: checks the arguments and does what is asked, on every replica when the entry is applied; a
   * read where it is answered. Arity was checked.
   */
  readonly run?: (keyspace: Keyspace, args: readonly string[], db: number) => Reply;
  /** Data commands that have an operation of their own: `args[0]` is the name as sent. Arity was checked. */
  readonly parse?: (args: readonly string[], db: number) => Parsed;
  /** Other commands that scripts may call. Arity was checked. */
  readonly script?: (args: readonly string[], db: number) => ScriptCommand;
  /**
   * The feature level from which on the log and scripts know it, see `feature-level.ts`. Only commands of the first
   * release may do without: to scripts, older nodes answer that there is no such command.
   */
  readonly level?: number;
  /**
   * The plan of a command that does more than {@link run} or {@link parse} can, or that needs the session or the
   * server; it goes before both. `args[0]` is the name as sent, of subcommands `args[1]`. Arity was checked.
   */
  readonly plan?: (args: readonly string[], session: Session, server: ServerPort) => Plan;
}
