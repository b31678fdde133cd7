/** Runs the same clients through an outage of Redis, and through a lost majority behind an agent. */
import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
import { createClient } from "redis";
import { withRedisServer } from "../support/redis-server.ts";
import { withAgentTestbed } from "./node-failures.ts";

export interface Plan {
  readonly outageMs: number;
  /** When each client releases its lock. Without a connection, node-redis keeps a request for only five seconds. */
  readonly releaseAtMs: Readonly<Record<string, number>>;
  /** Makes it an error if ioredis keeps its connection. */
  readonly mustReconnect?: boolean;
}

const SHORT_OUTAGE: Plan = {
  outageMs: 8_000,
  releaseAtMs: { "ioredis, early": 500, "ioredis, late": 6_000, "node-redis": 7_500 },
};

const CHECK_AT_MS = 6_000;

export interface Outcome {
  /** The health checks that passed during the outage. */
  readonly passedChecks: readonly string[];
  readonly errors: readonly string[];
  readonly heldLocks: readonly string[];
}

export async function stopRedis(plan = SHORT_OUTAGE): Promise<Outcome> {
  return withRedisServer({ args: ["--appendonly", "yes"] }, async (redis) =>
    observe(redis.port, plan, async (during) => redis.whileStopped(during)),
  );
}

export async function loseMajority(plan = SHORT_OUTAGE): Promise<Outcome> {
  return withAgentTestbed(async ({ cluster, agent }) =>
    observe(agent.port, plan, async (during) => {
      const nodes = [1, 2].map((id) => cluster.node(id));
      await Promise.all(nodes.map(async (node) => node.freeze()));
      await during();
      for (const node of nodes) node.signal("SIGCONT");
    }),
  );
}

async function observe(
  port: number,
  { outageMs, releaseAtMs, mustReconnect = false }: Plan,
  withOutage: (during: () => Promise<void>) => Promise<void>,
): Promise<Outcome> {
  const url = `redis://127.0.0.1:${port}`;
  const ignore = (): void => undefined;
  const connect = (): Redis => new Redis(url).on("error", ignore);
  const [holder, monitor] = [connect(), connect()];
  const nodeRedis = await createClient({ url }).on("error", ignore).connect();
  const keys = Object.keys(releaseAtMs);
  const [passedChecks, errors]: [string[], string[]] = [[], []];
  let closings = 0;
  holder.on("close", () => (closings += 1));
  const requests: Promise<unknown>[] = [];
  const sendAt = (ms: number, send: () => Promise<unknown>): void =>
    void requests.push(
      sleep(ms)
        .then(send)
        .catch((thrown: unknown) => errors.push(String(thrown))),
    );
  try {
    for (const key of keys) await holder.set(key, "owner", "EX", 60, "NX");
    if ((await monitor.exists(keys)) !== keys.length) errors.push("a lock was not granted");
    await withOutage(async () => {
      let isOver = false;
      for (const [key, ms] of Object.entries(releaseAtMs))
        sendAt(ms, async () => (key === "node-redis" ? nodeRedis.del(key) : holder.del(key)));
      for (const check of ["PING", "INFO"])
        sendAt(CHECK_AT_MS, async () =>
          monitor.call(check).then(() => isOver || passedChecks.push(check)),
        );
      await sleep(outageMs);
      isOver = true;
    });
    await Promise.all(requests);
    if (mustReconnect && closings === 0) errors.push("ioredis has kept its connection");
    const values = await holder.mget(keys);
    return { passedChecks, errors, heldLocks: keys.filter((_, index) => values[index] !== null) };
  } finally {
    for (const client of [holder, monitor]) client.disconnect();
    nodeRedis.destroy();
  }
}
