/** The state of a client connection that commands can read and change. The `server` layer owns the connection. */
import type { NameMap } from "../base/collections/name-map.ts";
import type { ErrorReply } from "../base/reply.ts";
import type { WatchedKey } from "../machine/operation.ts";
import type { CommandMetadata } from "./metadata.ts";

/** The kind of Redis server that a client port emulates. */
export type ListenerKind = "plain" | "redlock" | "sentinel" | "cluster";

/** The application that an agent serves. */
export interface Application {
  readonly user: string;
  /** True if the agent has named it. Otherwise it is the user of the agent's own login. */
  readonly isDeclared: boolean;
}

export interface Session {
  readonly id: number;
  readonly address: string;
  readonly localAddress: string;
  readonly listener: ListenerKind;
  readonly connectedAtMs: number;
  /** Monotonic time of the last command, for the `idle` field of CLIENT LIST. */
  lastCommandAtMs: number;
  lastCommand: string;
  /** True once the connection has used keys or channels. Until then, a cluster split affects it only if it has a tenant. */
  usesData: boolean;
  protocol: 2 | 3;
  db: number;
  /** True while the client may believe that it uses another database, see `access/refused-select.ts`. */
  isSelectRefused: boolean;
  /**
   * Which commands count against the tenant's rate limit. An HTTP request counts only its first command (`next`), and
   * an administrator's commands never count (`none`).
   */
  rated: "each" | "next" | "none";
  name: string;
  libraryName: string;
  libraryVersion: string;
  user: string;
  authenticated: boolean;
  /** Called after each successful login. */
  readonly onLogin?: ((user: string, password: string) => void) | null;
  /** Returns the application whose agent carries the connection, or null. */
  readonly application?: (() => Application | null) | null;
  /** The database of the tenant whose user has last failed to log in, or 0. The error counts for that tenant. */
  refusedLoginDb?: number;
  /** The user's permissions, or null if the user is unrestricted. */
  access: SessionAccess | null;
  /** True if the user inspects a tenant from outside it. */
  readonly isVisitor?: boolean;
  noEvict: boolean;
  noTouch: boolean;
  /** Null outside MULTI. */
  transaction: Transaction | null;
  /** Null until the connection sends WATCH. */
  watched: Watched | null;
  /** Null while CLIENT TRACKING is off. */
  readonly tracking: SessionTracking | null;
  /** The CLIENT REPLY mode. `skip` suppresses only the next command's reply. */
  replyMode: "on" | "off" | "skip";
  /** True while the connection waits in a blocking command. */
  readonly blocked: boolean;
  /** True after MONITOR. */
  readonly isMonitor: boolean;
  /** The numbers of subscribed channels, patterns and shard channels. */
  readonly channels: number;
  readonly patterns: number;
  readonly shardChannels: number;
  /** Counters for CLIENT LIST. */
  readonly inputBytes: number;
  readonly outputBytes: number;
  readonly commandsProcessed: number;
}

/** The commands queued since MULTI. */
export interface Transaction {
  readonly commands: (readonly string[])[];
  /** The memory used by the queued commands. */
  bytes: number;
  /** True if a command was rejected instead of queued, so that EXEC must fail with EXECABORT. */
  isAborted: boolean;
  /** Set if another node may have run EXEC. It is then the reply to each queued command that has no receipt. */
  repeatError?: ErrorReply;
}

/** The keys that a connection has passed to WATCH. */
export interface Watched {
  /** Indexed by database and key name. */
  readonly keys: NameMap<WatchedKey>;
  /** The memory used by the keys, including keys whose versions are still being read. */
  bytes: number;
}

/** The options of CLIENT TRACKING ON. */
export interface TrackingOptions {
  /** The id of the connection that receives the invalidation messages, or 0 for this connection. */
  readonly redirect: number;
  /** BCAST: invalidate every key that matches `prefixes`, whether or not the client has read it. */
  readonly broadcast: boolean;
  readonly prefixes: readonly string[];
  /** OPTIN: track a read only if it follows CLIENT CACHING YES. */
  readonly optIn: boolean;
  /** OPTOUT: track a read unless it follows CLIENT CACHING NO. */
  readonly optOut: boolean;
  /** NOLOOP: send no invalidations for the client's own writes. */
  readonly noLoop: boolean;
}

/** A connection's client-side caching state. */
export interface SessionTracking extends TrackingOptions {
  /** True if CLIENT CACHING applies to the next command. */
  caching: boolean;
  /** True if an invalidation could not be delivered because the redirect target had disconnected. */
  readonly isRedirectBroken: boolean;
}

/** A user's permissions, implemented in `access.ts`. */
export interface SessionAccess {
  /** The permissions as ACL rules. */
  readonly text: string;
  /** Returns the reason why the call is forbidden, or null if it is allowed. The caller must check the arity first. */
  denial(spec: CommandMetadata, args: readonly string[]): Denial | null;
}

/** A failed permission check. */
export interface Denial {
  readonly reason: "command" | "key" | "channel";
  /** The forbidden command (its full name), key or channel. */
  readonly object: string;
}
