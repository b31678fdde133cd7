/**
 * The interface of a lock service: the server processes of one system on loopback, with their data in the run's
 * directory. To add a service, add a file here with a {@link Service}, and a case in `systems.ts`.
 */

/** How a service is named and started. */
export interface Service {
  readonly id: ServiceId;
  /** The display name. */
  readonly name: string;
  /** Debian's packages that are needed and not installed. */
  readonly missing: () => readonly string[];
  /** Returns the name, the version and the relevant settings. Called only if no package is missing. */
  readonly title: () => string;
  /** Starts all servers and waits until they take requests. */
  readonly start: (directory: string) => Promise<RunningService>;
}

export const SERVICE_IDS = [
  "paxlock",
  "redis-five",
  "redis-five-fsync",
  "redis-fsync",
  "redis-memory",
  "etcd",
  "zookeeper",
] as const;
export type ServiceId = (typeof SERVICE_IDS)[number];

export interface RunningService {
  /** Client ports of all servers. */
  readonly ports: readonly number[];
  /** Returns the pids of the running servers. */
  readonly pids: () => readonly number[];
  /** Kills all servers and waits until they exit. A server that has already exited causes no error. */
  readonly stop: () => Promise<void>;
}

/** A service of several servers that survives the loss of one. */
export interface Cluster extends RunningService {
  /** Returns the index of the leader, or of the server that leads the most groups. Waits until there is one. */
  readonly leader: () => Promise<number>;
  /** `kill -9`, and waits until the process is gone. */
  readonly kill: (index: number) => Promise<void>;
  /** Restarts a killed server, and waits until all servers are healthy. */
  readonly restart: (index: number) => Promise<void>;
}

/** A service whose servers can be killed. */
export interface ClusterService extends Service {
  readonly start: (directory: string) => Promise<Cluster>;
}

export const START_LIMIT_MS = 60_000;
export const STOP_LIMIT_MS = 20_000;
