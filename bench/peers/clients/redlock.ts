/** Acquires locks with the `redlock` library (version 5), on one server or on several. */
import { createRequire } from "node:module";
import type { Redis } from "ioredis";
import {
  fail,
  LEASE_MS,
  never,
  RETRY_JITTER_MS,
  RETRY_MS,
  type LockClient,
  type LockConnection,
  type Release,
} from "./contract.ts";
import { closeRedis, connectRedis } from "./redis.ts";

/** The part of the library that is used. Its own types do not resolve in an ES module. */
interface Redlock {
  acquire(resources: readonly string[], leaseMs: number): Promise<{ release(): Promise<unknown> }>;
  on(event: "error", listener: (error: Error) => void): void;
}
interface Library {
  readonly default: new (
    clients: readonly Redis[],
    settings: { retryDelay: number; retryJitter: number },
  ) => Redlock;
  readonly ExecutionError: new (message: string) => Error;
  readonly ResourceLockedError: new (message: string) => Error;
}

const library = createRequire(import.meta.url)("redlock5") as Library;

/** One instance of the library for each connection, over all ports that it is given. */
export function openRedlock(): Promise<LockClient> {
  return Promise.resolve({
    connect: async (options) => {
      const clients = await Promise.all(
        options.ports.map(async (port) => connectRedis({ ...options, ports: [port] })),
      );
      return new RedlockConnection(clients, options.disturbed);
    },
    prepare: () => Promise.resolve(),
    close: () => Promise.resolve(),
  });
}

class RedlockConnection implements LockConnection {
  readonly #clients: readonly Redis[];
  readonly #redlock: Redlock;
  #closing = false;

  constructor(clients: readonly Redis[], disturbed: boolean) {
    this.#clients = clients;
    // Keep the default retry count. The library releases its partial votes only when it gives up, so with unlimited
    // retries, two clients with two votes each would wait until their leases expire.
    this.#redlock = new library.default(clients, {
      retryDelay: RETRY_MS,
      retryJitter: RETRY_JITTER_MS,
    });
    // The library emits an error for every rejected vote, which is normal under contention.
    this.#redlock.on("error", (error) => {
      const refused = error instanceof library.ResourceLockedError;
      if (!disturbed && !refused && !this.#closing) fail(error);
    });
  }

  async acquire(key: string, stopped = never): Promise<Release | null> {
    while (!stopped()) {
      try {
        const lock = await this.#redlock.acquire([key], LEASE_MS);
        return async () => {
          await lock.release();
        };
      } catch (thrown) {
        // An ExecutionError means that the lock is held. The library emits other failures as events.
        if (!(thrown instanceof library.ExecutionError)) throw thrown;
      }
    }
    return null;
  }

  async close(): Promise<void> {
    // The library waits only for a majority of the servers, so closing may cut off the last server's reply.
    this.#closing = true;
    await Promise.all(this.#clients.map(closeRedis));
  }
}
