/** Declares and validates the client's options, including their units, limits and defaults. */
import { hostname } from "node:os";
import type { ConnectionOptions } from "node:tls";
import type { Endpoint } from "../base/address.ts";
import { withoutLogin } from "../base/hide-login.ts";
import { parseNodeAddress, type Credentials } from "./connections/node-address.ts";

/** The options of `createClient`. */
export interface ClientOptions {
  /**
   * One or more nodes of a cluster, as `host:port` with IPv6 hosts in brackets. Any node serves any request; the client
   * uses the first one that responds. A URL such as `redis://user:password@host:6379` also provides defaults for
   * `username` and `password`.
   *
   * If the cluster uses placement, list every node: a busy client then sends each request to a listed node that hosts
   * its key, which saves a hop. The client never connects to any other address.
   */
  readonly addresses: readonly string[];
  /** @default none */
  readonly password?: string;
  /** Sent with the password. @default the default user */
  readonly username?: string;
  /** `true` or the options of `tls.connect`, if the nodes or their proxy use TLS. @default false */
  readonly tls?: boolean | ConnectionOptions;
  /** The database, from 0 to 15. @default 0 */
  readonly db?: number;
  /**
   * The client's name in `CLIENT LIST`, in its locks and in the lock history. An empty string sets no name.
   * @default the host name and process ID, such as `web-1:4711`
   */
  readonly name?: string;
  /**
   * How long to retry a request across nodes, in ms. A request that waits for a lock fails if no node can serve it for
   * this long. @default 10000
   */
  readonly requestTimeoutMs?: number;
  /**
   * How long to wait for one node before also trying the next, in ms. A later reply is still used. Renewals of short
   * leases switch sooner. @default 2000
   */
  readonly attemptTimeoutMs?: number;
  /** How long to wait for a connection before also trying the next node, in ms. @default 2000 */
  readonly connectTimeoutMs?: number;
  /**
   * The maximum number of dedicated connections. Each waiting request, watch and bound lock needs one. Further requests
   * queue in the client and poll their lock. This many different locks always get one connection, which can double the
   * total. An owner that already holds a lock may also exceed the limit, because the other requests may be waiting for
   * that lock. @default 64
   */
  readonly maxWaitConnections?: number;
  /** The maximum number of requests that queue for a dedicated connection. @default 100000 */
  readonly maxQueuedWaits?: number;
  /**
   * The longest time in ms for which the client relies on a bound lock after a check. It never relies on more than the
   * servers' `--session-grace`, which it reads from them. @default Infinity
   */
  readonly sessionGraceMs?: number;
  /**
   * The maximum clock drift between this machine and the servers, as a fraction. The client shortens each lease by this
   * fraction. @default 0.01
   */
  readonly driftRatio?: number;
}

/** The mode of a lock: one writer, several readers, or permits of a semaphore. */
export type LockMode =
  | "exclusive"
  | "shared"
  | {
      /** The number of permits to acquire. */
      readonly permits: number;
      /** The total number of permits. All users of the key must pass the same limit. */
      readonly limit: number;
    };

/** The options of a lock request. */
export interface AcquireOptions {
  /**
   * The lease in ms, at least 10. The client renews it after a third of this time, so it only determines how long
   * others wait if this process crashes. With {@link bind}, 0 means that the lock never expires. @default 10000
   */
  readonly ttlMs?: number;
  /** How long to wait in the lock's queue, in ms. 0 does not wait, and `Infinity` is allowed. @default 0 */
  readonly waitMs?: number;
  /**
   * The owner's name. An owner that asks again receives its existing grant, so set a name only if one task makes
   * several requests: for `reentrant`, or so that deadlocks between nested locks are detected. Never use one name in
   * several clients.
   * @default 128 random bits as 32 hexadecimal digits
   */
  readonly owner?: string;
  /** @default "exclusive" */
  readonly mode?: LockMode;
  /** From 0 to 9. Higher priorities go first if the lock's policy is `priority`. @default 0 */
  readonly priority?: number;
  /**
   * Counts the owner's acquisitions, and frees the lock after as many releases. Release lost holds too. Cannot be
   * combined with {@link bind}. @default false
   */
  readonly reentrant?: boolean;
  /**
   * Frees the lock if its connection is down for longer than the session's grace period. Cannot be combined with {@link
   * reentrant}. @default false
   */
  readonly bind?: boolean;
  /** How long nobody can acquire the lock after its lease or session has expired, in ms. @default the lock's option */
  readonly delayMs?: number;
  /** Text that is shown with the holder or waiter when the lock is inspected. @default "" */
  readonly data?: string;
  /** Renews the lease automatically. If false, the lock expires after `ttlMs`. @default true */
  readonly renew?: boolean;
  /**
   * How long before its lease expires the lock counts as lost if it cannot be renewed, in ms. This gives the work time
   * to stop. At most a third of `ttlMs`. @default 0
   */
  readonly stopMs?: number;
  /**
   * The maximum total hold time in ms, not counting the wait. After it, renewal stops and the lock's `signal` is aborted
   * with the reason `max-hold`. The lock becomes free when it is released, or when its last lease or its session
   * expires. @default Infinity
   */
  readonly maxHoldMs?: number;
  /** Cancels the request, which then rejects with the signal's reason. */
  readonly signal?: AbortSignal;
}

/** The options of a client, with defaults filled in. */
export interface ClientSettings
  extends Required<Omit<ClientOptions, "addresses" | keyof Login>>, Login {
  readonly endpoints: readonly Endpoint[];
}

/** The options that have no default. */
interface Login {
  readonly username: string | undefined;
  /** See {@link Credentials.userMayBePassword}. */
  readonly userMayBePassword: boolean;
  readonly password: string | undefined;
  readonly tls: ConnectionOptions | undefined;
}

/** The options of a lock request, with defaults filled in. */
export interface AcquireSettings extends Required<Omit<AcquireOptions, "signal">> {
  readonly signal: AbortSignal | undefined;
}

/** A shorter lease would expire before a renewal could complete. */
const TTL_MS_MIN = 10;
/** The longest time that the server accepts. */
const MS_MAX = 2 ** 52;
export const DATABASE_MAX = 15;
const PRIORITY_MAX = 9;

/** Checks the options of a client and fills in the defaults. */
export function clientSettings(options: ClientOptions): ClientSettings {
  const { addresses, tls } = options;
  if (!Array.isArray(addresses) || addresses.length === 0) {
    throw new TypeError('addresses must name at least one node, as in ["127.0.0.1:6379"]');
  }
  const nodes = addresses.map(nodeAddress);
  const login = nodes.find((node) => node.login !== undefined)?.login ?? {};
  const { sessionGraceMs = Infinity } = options;
  return {
    endpoints: nodes.map(({ endpoint }) => endpoint),
    username: options.username ?? login.username,
    userMayBePassword:
      login.userMayBePassword === true && (options.username ?? options.password) === undefined,
    password: options.password ?? login.password,
    tls: tlsOptions(tls ?? login.tls ?? false),
    db: whole("db", options.db ?? login.db ?? 0, { min: 0, max: DATABASE_MAX }),
    name: options.name ?? `${hostname()}:${process.pid}`.replace(/[^!-~]/g, "_"),
    requestTimeoutMs: whole("requestTimeoutMs", options.requestTimeoutMs ?? 10_000, { min: 1 }),
    attemptTimeoutMs: whole("attemptTimeoutMs", options.attemptTimeoutMs ?? 2_000, { min: 1 }),
    connectTimeoutMs: whole("connectTimeoutMs", options.connectTimeoutMs ?? 2_000, { min: 1 }),
    maxWaitConnections: whole("maxWaitConnections", options.maxWaitConnections ?? 64, { min: 1 }),
    maxQueuedWaits: whole("maxQueuedWaits", options.maxQueuedWaits ?? 100_000, { min: 0 }),
    sessionGraceMs:
      sessionGraceMs === Infinity ? Infinity : whole("sessionGraceMs", sessionGraceMs, { min: 0 }),
    driftRatio: ratio(options.driftRatio ?? 0.01),
  };
}

/** Checks the options of an acquisition and fills in the defaults. */
export function acquireSettings(options: AcquireOptions, randomId: () => string): AcquireSettings {
  const bind = options.bind ?? false;
  const reentrant = options.reentrant ?? false;
  if (bind && reentrant) {
    throw new TypeError(
      "reentrant and bind cannot be used together: omit bind, and the lock expires with its lease",
    );
  }
  const ttlMs = options.ttlMs ?? 10_000;
  const stopMs = options.stopMs ?? 0;
  checkLease(ttlMs, bind, stopMs);
  const waitMs = options.waitMs ?? 0;
  if (waitMs !== Infinity) whole("waitMs", waitMs, { min: 0 });
  const maxHoldMs = options.maxHoldMs ?? Infinity;
  if (maxHoldMs !== Infinity) whole("maxHoldMs", maxHoldMs, { min: TTL_MS_MIN });
  return {
    ttlMs,
    maxHoldMs,
    waitMs,
    owner: options.owner ?? randomId(),
    mode: checkedMode(options.mode ?? "exclusive"),
    priority: whole("priority", options.priority ?? 0, { min: 0, max: PRIORITY_MAX }),
    reentrant,
    bind,
    delayMs: whole("delayMs", options.delayMs ?? 0, { min: 0 }),
    data: options.data ?? "",
    renew: options.renew ?? true,
    stopMs,
    signal: options.signal,
  };
}

/** Checks the lease of a request or renewal. */
export function checkLease(ttlMs: number, bind: boolean, stopMs: number): void {
  if (!(bind && ttlMs === 0)) whole("ttlMs", ttlMs, { min: TTL_MS_MIN });
  whole("stopMs", stopMs, { min: 0, max: Math.floor(ttlMs / 3) });
}

/** Returns `value` if it is an integer in the range. Otherwise throws a `RangeError` that names the option. */
export function whole(
  name: string,
  value: number,
  { min, max = MS_MAX }: { readonly min: number; readonly max?: number },
): number {
  if (Number.isInteger(value) && value >= min && value <= max) return value;
  throw new RangeError(
    `${name} must be a whole number from ${min} to ${max === MS_MAX ? "2^52" : max}, but is ${value}`,
  );
}

function checkedMode(mode: LockMode): LockMode {
  if (typeof mode !== "string") {
    whole("limit", mode.limit, { min: 1 });
    whole("permits", mode.permits, { min: 1, max: mode.limit });
  }
  return mode;
}

function tlsOptions(tls: boolean | ConnectionOptions): ConnectionOptions | undefined {
  if (typeof tls !== "boolean") return tls;
  return tls ? {} : undefined;
}

function nodeAddress(address: string): {
  readonly endpoint: Endpoint;
  readonly login?: Credentials;
} {
  const parsed = parseNodeAddress(address);
  if (parsed.ok) return parsed;
  throw new TypeError(`the address ${JSON.stringify(withoutLogin(address))} ${parsed.problem}`);
}

function ratio(value: number): number {
  if (value >= 0 && value < 1) return value;
  throw new RangeError(`driftRatio must be at least 0 and less than 1, but is ${value}`);
}
