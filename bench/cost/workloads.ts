/** The workloads of the cost benchmark, with their budgets. */
import { RespClient } from "../../test/support/resp-client.ts";
import { LEASE_MS, OwnerNames } from "../peers/clients/contract.ts";
import { openLockCommands, openRedisScript, RELEASE_SCRIPT } from "../peers/clients/redis.ts";

export interface Workload {
  readonly name: string;
  readonly commands: "redis" | "lock";
  readonly via: "leader" | "follower";
  readonly groups: number;
  /**
   * The function calls per pair that three nodes may make, which `test/bench/cost.e2e.ts` enforces. Raise it only in a
   * commit that says why. Null if the count depends on timing, as the heartbeats of many groups do.
   */
  readonly callsMax: number | null;
}

export const WORKLOADS: readonly Workload[] = [
  { name: "SET NX PX", commands: "redis", via: "leader", groups: 1, callsMax: 1_475 },
  { name: "LOCK.ACQUIRE", commands: "lock", via: "leader", groups: 1, callsMax: 2_040 },
  { name: "LOCK.ACQUIRE, follower", commands: "lock", via: "follower", groups: 1, callsMax: 2_890 },
  { name: "LOCK.ACQUIRE, 64 groups", commands: "lock", via: "leader", groups: 64, callsMax: null },
];

/** A batch fits into one read of the server. */
const BATCH_PAIRS = 400;

const owners = new OwnerNames();

/** Acquires and releases whole batches of locks, so that the size of log entries does not depend on timing. */
export async function runBatches(port: number, workload: Workload, count: number): Promise<number> {
  const client = await RespClient.connect({ port });
  try {
    const isRedis = workload.commands === "redis";
    const sha = isRedis ? ((await client.call("SCRIPT", "LOAD", RELEASE_SCRIPT)) as string) : "";
    const keys = Array.from({ length: BATCH_PAIRS }, (_, index) => `lock:${index}`);
    for (let batch = 0; batch < count; batch += 1) {
      const locks = keys.map((key) => [key, owners.next()]);
      await client.pipeline(
        locks.map((lock) =>
          isRedis ? ["SET", ...lock, "NX", "PX", LEASE_MS] : ["LOCK.ACQUIRE", ...lock, LEASE_MS],
        ),
      );
      const replies = await client.pipeline(
        locks.map((lock) => (isRedis ? ["EVALSHA", sha, 1, ...lock] : ["LOCK.RELEASE", ...lock])),
      );
      const failed = replies.find((reply) => reply !== 1);
      if (failed !== undefined) throw new Error("a lock was not released", { cause: failed });
    }
    return count * BATCH_PAIRS;
  } finally {
    client.close();
  }
}

/** Runs independent workers on one `ioredis` connection, as a Node.js service does. */
export async function runWorkers(
  port: number,
  workload: Workload,
  { workers, pairs }: { readonly workers: number; readonly pairs: number },
): Promise<number> {
  const client = await (workload.commands === "redis" ? openRedisScript() : openLockCommands());
  const connection = await client.connect({ ports: [port], contended: false, disturbed: false });
  let started = 0;
  const work = async (): Promise<void> => {
    while (started < pairs) {
      started += 1;
      const release = await connection.acquire(`lock:${started}`);
      await release?.();
    }
  };
  try {
    await Promise.all(Array.from({ length: workers }, work));
    return pairs;
  } finally {
    await connection.close();
  }
}
