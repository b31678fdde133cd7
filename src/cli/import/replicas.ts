/** Connects to the replicas of a Redis master, with the master's login. */
import { formatEndpoint } from "../../base/address.ts";
import { Redis } from "./redis.ts";
import { ImportStopped } from "./stopped.ts";

export interface Replicas<Server> {
  /** A replica precedes the server that it follows. */
  readonly servers: Server[];
  /** The replicas that could not be reached or inspected. */
  readonly failures: { readonly name: string; readonly problem: string }[];
}

/** Includes the replicas of replicas. The caller must close the connections that `inspect` has accepted. */
export async function findReplicas<Server>(
  master: Redis,
  inspect: (redis: Redis) => Promise<Server>,
): Promise<Replicas<Server>> {
  const found: Replicas<Server> = { servers: [], failures: [] };
  const seen = new Set<string>();
  const visit = async (parent: Redis): Promise<void> => {
    for (const endpoint of await parent.replicas()) {
      const name = formatEndpoint(endpoint);
      if (seen.has(name)) continue;
      seen.add(name);
      let redis: Redis | null = null;
      try {
        redis = await Redis.open({ ...parent.address, ...endpoint });
        redis.keepAlive();
        // Behind NAT, the announced address can belong to an unrelated server.
        const [own, parents] = [await redis.info(), await parent.info()];
        if (
          own.get("role") !== "slave" ||
          own.get("master_replid") !== parents.get("master_replid")
        ) {
          throw new ImportStopped("the server at that address is not a synchronised replica");
        }
        const server = await inspect(redis);
        await visit(redis);
        found.servers.push(server);
      } catch (thrown) {
        redis?.close();
        if (!(thrown instanceof ImportStopped)) throw thrown;
        found.failures.push({ name, problem: thrown.message });
      }
    }
  };
  await visit(master);
  return found;
}
