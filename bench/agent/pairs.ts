/** Closed-loop lock/unlock pairs on many connections. */
import type { TlsFiles } from "../../src/base/tls-settings.ts";
import { TENANT_LOGIN } from "../../test/support/manual-tenant.ts";
import { RespClient } from "../../test/support/resp-client.ts";
import { LEASE_MS, OwnerNames } from "../peers/clients/contract.ts";
import { RELEASE_SCRIPT } from "../peers/clients/redis.ts";

export interface PairsLoad {
  /** The connections are spread over these ports. */
  readonly ports: readonly number[];
  readonly connections: number;
  /** The number of requests that a connection sends at once. */
  readonly pipeline: number;
  readonly forMs: number;
  /** If given, the connections use TLS and log in to the manual's tenant. */
  readonly tls?: TlsFiles | undefined;
}

export interface PairsCount {
  pairs: number;
  /** Includes the pairs of a connection that closes, which is not opened again. */
  failed: number;
}

const owners = new OwnerNames();

export async function runPairs(load: PairsLoad): Promise<PairsCount> {
  return withPairs(load, async (run) => run());
}

/** Opens the connections first, so that `body` can measure the load without their handshakes. */
export async function withPairs<T>(
  { ports, connections, pipeline, forMs, tls }: PairsLoad,
  body: (run: () => Promise<PairsCount>) => Promise<T>,
): Promise<T> {
  const clients = await Promise.all(
    Array.from({ length: connections }, async (_, index) => {
      const client = await RespClient.connect({ port: ports[index % ports.length] ?? NaN, tls });
      if (tls !== undefined)
        await client.call("AUTH", TENANT_LOGIN.LOCK_USER, TENANT_LOGIN.LOCK_PASSWORD);
      return client;
    }),
  );
  const sha = String(await clients[0]?.call("SCRIPT", "LOAD", RELEASE_SCRIPT));
  const work = async (client: RespClient, count: PairsCount, endMs: number): Promise<void> => {
    do {
      const locks = Array.from({ length: pipeline }, () => owners.next());
      await client.pipeline(locks.map((lock) => ["SET", lock, lock, "NX", "PX", LEASE_MS]));
      const replies = await client.pipeline(locks.map((lock) => ["EVALSHA", sha, 1, lock, lock]));
      for (const reply of replies) count[reply === 1 ? "pairs" : "failed"] += 1;
      client.takeRaw();
    } while (performance.now() < endMs);
  };
  const run = async (): Promise<PairsCount> => {
    const count: PairsCount = { pairs: 0, failed: 0 };
    const endMs = performance.now() + forMs;
    await Promise.all(
      clients.map(async (client) =>
        work(client, count, endMs).catch(() => (count.failed += pipeline)),
      ),
    );
    return count;
  };
  try {
    return await body(run);
  } finally {
    for (const client of clients) client.close();
  }
}
