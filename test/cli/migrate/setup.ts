/** A Redis, a cluster and relaying agents for the tests of `paxlock migrate`. */
import * as assert from "uvu/assert";
import { appRules } from "../../../src/cli/init/client-files.ts";
import { withAgents, type AgentOptions, type AgentProcess } from "../../support/agent-process.ts";
import { taken } from "../../support/moves.ts";
import { withPaxlockCluster, type PaxlockCluster } from "../../support/paxlock-cluster.ts";
import { runPaxlock, type PaxlockResult } from "../../support/paxlock-process.ts";
import {
  withRedisServer,
  type RedisOptions,
  type RedisServer,
} from "../../support/redis-server.ts";
import { RespClient } from "../../support/resp-client.ts";

export const DB = 2;
export const LOGIN = ["AUTH", "billing", "s3cret"];

export interface Setup {
  readonly server: RedisServer;
  /** The user `default`, in the migration's database. */
  readonly redis: RespClient;
  readonly url: string;
  readonly cluster: PaxlockCluster;
  readonly admin: RespClient;
  readonly agents: readonly AgentProcess[];
  readonly agentOptions: AgentOptions;
  /** Connects to an agent, and logs in unless `login` is false. */
  readonly connect: (agent?: number, login?: boolean) => Promise<RespClient>;
  /** Runs the command with exactly these arguments, and the cluster's address. */
  readonly run: (...args: readonly string[]) => Promise<PaxlockResult>;
  /** Runs an action without a question, a watch or a limit that a busy machine could exceed. */
  readonly act: (action: string, ...args: readonly string[]) => Promise<PaxlockResult>;
}

export function actionArgs(action: string, url: string, pause = "20s"): string[] {
  const pauses = action === "move" || action === "back" ? ["--max-pause", pause] : [];
  return [
    action,
    "billing",
    url,
    "--yes",
    ...pauses,
    ...(action === "move" ? ["--watch", "0"] : []),
  ];
}

export async function withSetup(
  { nodes = 1, redis: redisOptions }: { nodes?: number; redis?: RedisOptions },
  body: (setup: Setup) => Promise<void>,
): Promise<void> {
  await withRedisServer({ hasFile: true, ...redisOptions }, async (server) =>
    withPaxlockCluster({ nodes, args: ["--groups", "2"] }, async (cluster) => {
      const [redis, admin] = [await server.client(), await cluster.node(1).client()];
      await redis.call("SELECT", DB);
      await taken(admin, "TENANT", "SET", "billing");
      await taken(admin, "ACL", "SETUSER", "billing", "on", ">s3cret", ...appRules("billing"));
      const url = `redis://127.0.0.1:${server.port}/${DB}`;
      const ports = cluster.ids.map((id) => cluster.clientPort(id));
      const address = ports.map((port) => `127.0.0.1:${port}`).join();
      const agentOptions = { nodes: ports, args: ["--relay", url, "--application", "billing"] };
      const run = async (...args: readonly string[]) =>
        runPaxlock(["migrate", ...args, "--address", address], { limitMs: 90_000 });
      const clients: RespClient[] = [];
      await withAgents([agentOptions, agentOptions], async (agents) => {
        const connect = async (agent = 0, login = true) => {
          const client = await RespClient.connect({
            port: agents[agent]?.port ?? 0,
            timeoutMs: 60_000,
          });
          clients.push(client);
          if (login) assert.is(await client.call(...LOGIN), "OK");
          return client;
        };
        const act = async (action: string, ...args: readonly string[]) =>
          run(...actionArgs(action, url), ...args);
        await body({ server, redis, url, cluster, admin, agents, agentOptions, connect, run, act });
      }).finally(() => clients.forEach((client) => client.close()));
    }),
  );
}
