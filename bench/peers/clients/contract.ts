/**
 * The interface through which a workload connects to a lock service, and acquires and releases locks.
 *
 * To add a client: a file here with a {@link ConnectClient}, a name in {@link CLIENT_KINDS}, and a
 * case in `index.ts`.
 */

/** The ways in which locks are taken. */
export const CLIENT_KINDS = [
  "redis-script",
  "lock-commands",
  "redlock",
  "etcd-transaction",
  "etcd-lock",
  "zookeeper",
] as const;
export type ClientKind = (typeof CLIENT_KINDS)[number];

/** Releases a granted lock. Rejects if the lock was no longer held. */
export type Release = () => Promise<void>;

/** One connection to the service, with the session that its locks need. */
export interface LockConnection {
  /**
   * Acquires a lock, waiting in this client's usual way. A polling client may give up and return null once `stopped`
   * returns true.
   */
  acquire(key: string, stopped?: () => boolean): Promise<Release | null>;
  close(): Promise<void>;
}

export interface Login {
  readonly username: string;
  readonly password: string;
}

export interface ConnectOptions {
  /** Applies only to the Redis protocol. Omit it for the default user. */
  readonly login?: Login | undefined;
  /** One port, or the ports of all servers if the client needs them all. */
  readonly ports: readonly number[];
  /** True if workers compete for the same locks. Each worker then has its own connection. */
  readonly contended: boolean;
  /** True if the process opens thousands of connections that all send on a schedule. @default false */
  readonly crowded?: boolean;
  /** True if the benchmark kills servers, so lost connections are expected. */
  readonly disturbed: boolean;
}

/** The state that all connections of one client process share, such as a lease. */
export interface LockClient {
  connect(options: ConnectOptions): Promise<LockConnection>;
  /** Creates any server-side objects that must exist before these locks can be acquired. */
  prepare(keys: readonly string[]): Promise<void>;
  close(): Promise<void>;
}

/** Creates the client. `ports` lists all ports of the service. */
export type OpenClient = (ports: readonly number[]) => Promise<LockClient>;

/** The lease of each lock. It is longer than any measurement. */
export const LEASE_MS = 60_000;

/** The retry delay of polling clients. These are the defaults of `redlock`. */
export const RETRY_MS = 200;
export const RETRY_JITTER_MS = 100;

/** Returns the delay before a client retries a lock that was taken. */
export function retryDelayMs(): number {
  return RETRY_MS + (Math.random() * 2 - 1) * RETRY_JITTER_MS;
}

/** The `stopped` callback of a caller that waits indefinitely. */
export function never(): boolean {
  return false;
}

/** Owner names are unique per process, so a process never mistakes an earlier process's lock for its own. */
export class OwnerNames {
  readonly #process = Math.floor(Math.random() * 2 ** 48)
    .toString(16)
    .padStart(12, "0");
  #count = 0;

  next(): string {
    this.#count += 1;
    return `${this.#process}${this.#count.toString(16).padStart(20, "0")}`;
  }
}

/** Exits the client process, because an error that a library emits as an event has no promise to reject. */
export function fail(error: unknown): never {
  console.error(error);
  process.exit(1);
}
