/**
 * Takes locks with Redis commands: the canonical SET NX PX with its compare-and-delete script, or `LOCK.ACQUIRE`,
 * which waits in the server. Connections use `ioredis`, unless there are thousands of them.
 */
import { createHash } from "node:crypto";
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { BareConnection } from "./bare-connection.ts";
import {
  fail,
  LEASE_MS,
  never,
  OwnerNames,
  retryDelayMs,
  type ConnectOptions,
  type LockClient,
  type LockConnection,
  type Release,
} from "./contract.ts";

export const RELEASE_SCRIPT =
  'if redis.call("get",KEYS[1]) == ARGV[1] then return redis.call("del",KEYS[1]) else return 0 end';
const RELEASE_SHA = createHash("sha1").update(RELEASE_SCRIPT).digest("hex");
/** The wait limit for queued requests. It is longer than any measurement. */
const WAIT: readonly (string | number)[] = ["WAIT", 600_000];

const owners = new OwnerNames();

/** Acquires locks with `SET key owner NX PX`, and polls while a lock is held. */
export function openRedisScript(): Promise<LockClient> {
  return Promise.resolve(redisClient((redis) => new ScriptConnection(redis)));
}

/** Acquires locks with `LOCK.ACQUIRE … WAIT`, which queues in the server. */
export function openLockCommands(): Promise<LockClient> {
  return Promise.resolve(redisClient((redis, options) => new CommandConnection(redis, options)));
}

interface Commands {
  call(name: string, ...args: (string | number)[]): Promise<unknown>;
  close(): Promise<void>;
}

async function connect(options: ConnectOptions): Promise<Commands> {
  if (options.crowded === true) return BareConnection.open(options);
  const redis = await connectRedis(options);
  return { call: (name, ...args) => redis.call(name, args), close: () => closeRedis(redis) };
}

function redisClient(
  make: (redis: Commands, options: ConnectOptions) => LockConnection,
): LockClient {
  return {
    connect: async (options) => make(await connect(options), options),
    prepare: () => Promise.resolve(),
    close: () => Promise.resolve(),
  };
}

/** Connects without automatic reconnection, so that a lost connection is an error instead of a pause. */
export async function connectRedis({ ports, disturbed, login }: ConnectOptions): Promise<Redis> {
  const redis = new Redis({
    ...login,
    host: "127.0.0.1",
    port: ports[0] ?? NaN,
    enableReadyCheck: false,
    retryStrategy: null,
    maxRetriesPerRequest: 0,
    // Sending the library's name and version would add a request to each connection.
    disableClientInfo: true,
    lazyConnect: true,
  });
  await redis.connect();
  redis.on("error", (error) => {
    if (!disturbed) fail(error);
  });
  return redis;
}

/** Closes a connection gracefully. */
export async function closeRedis(redis: Redis): Promise<void> {
  if (redis.status === "end") return;
  const ended = once(redis, "end");
  redis.disconnect();
  await ended;
}

class ScriptConnection implements LockConnection {
  readonly #redis: Commands;

  constructor(redis: Commands) {
    this.#redis = redis;
  }

  async acquire(key: string, stopped = never): Promise<Release | null> {
    const owner = owners.next();
    while ((await this.#redis.call("SET", key, owner, "PX", LEASE_MS, "NX")) !== "OK") {
      await sleep(retryDelayMs());
      if (stopped()) return null;
    }
    return async () => {
      // `defineCommand` would create one class per connection. With thousands of classes, V8 cannot optimise
      // ioredis, and the load generator itself becomes the bottleneck.
      let freed;
      try {
        freed = await this.#redis.call("EVALSHA", RELEASE_SHA, 1, key, owner);
      } catch (thrown) {
        if (!(thrown instanceof Error && thrown.message.startsWith("NOSCRIPT"))) throw thrown;
        freed = await this.#redis.call("EVAL", RELEASE_SCRIPT, 1, key, owner);
      }
      if (freed !== 1) throw new Error(`${key} was freed by ${String(freed)}`);
    };
  }

  async close(): Promise<void> {
    await this.#redis.close();
  }
}

class CommandConnection implements LockConnection {
  readonly #redis: Commands;
  readonly #waiting: readonly (string | number)[];

  constructor(redis: Commands, { contended }: ConnectOptions) {
    this.#redis = redis;
    // Like BLPOP, a request that may wait blocks the later requests on its connection.
    this.#waiting = contended ? WAIT : [];
  }

  async acquire(key: string): Promise<Release> {
    const owner = owners.next();
    const grant = await this.#redis.call("LOCK.ACQUIRE", key, owner, LEASE_MS, ...this.#waiting);
    if (!Array.isArray(grant)) throw new Error(`LOCK.ACQUIRE answered ${String(grant)}`);
    return async () => {
      const freed = await this.#redis.call("LOCK.RELEASE", key, owner);
      if (freed !== 1) throw new Error(`${key} was freed by ${String(freed)}`);
    };
  }

  async close(): Promise<void> {
    await this.#redis.close();
  }
}
