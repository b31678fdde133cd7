/** Closed-loop lock/unlock pairs on many connections. */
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
}

export interface PairsCount {
  pairs: number;
  /** Includes the pairs of a connection that closes, which is not opened again. */
  failed: number;
}

const owners = new OwnerNames();

export async function runPairs(load: PairsLoad): Promise<PairsCount> {
  const { ports, connections, pipeline, forMs } = load;
  const count: PairsCount = { pairs: 0, failed: 0 };
  const endMs = performance.now() + forMs;
  const work = async (client: RespClient, sha: string): Promise<void> => {
    do {
      const locks = Array.from({ length: pipeline }, () => owners.next());
      await client.pipeline(locks.map((lock) => ["SET", lock, lock, "NX", "PX", LEASE_MS]));
      const replies = await client.pipeline(locks.map((lock) => ["EVALSHA", sha, 1, lock, lock]));
      for (const reply of replies) count[reply === 1 ? "pairs" : "failed"] += 1;
      client.takeRaw();
    } while (performance.now() < endMs);
  };
  const loader = await RespClient.connect({ port: ports[0] ?? NaN });
  const sha = String(await loader.call("SCRIPT", "LOAD", RELEASE_SCRIPT));
  loader.close();
  await Promise.all(
    Array.from({ length: connections }, async (_, index) => {
      const client = await RespClient.connect({ port: ports[index % ports.length] ?? NaN });
      await work(client, sha).catch(() => (count.failed += pipeline));
      client.close();
    }),
  );
  return count;
}
