/** Observes the queue of a lock on a running node. */
import type { RespClient } from "./resp-client.ts";
import { until } from "./until.ts";

/** Waits until exactly `count` requests are queued for the key. */
export async function untilQueued(client: RespClient, key: string, count: number): Promise<void> {
  const isQueued = async (): Promise<boolean> => {
    const queue = await client.call("LOCK.QUEUE", key);
    return Array.isArray(queue) && queue.length === count;
  };
  await until(`${count} requests wait for ${key}`, isQueued, 10_000);
}
