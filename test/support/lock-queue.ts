/** Observes the requests that wait on a running node. */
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

/** Waits until the node reports `count` blocked clients. */
export async function untilBlocked(admin: RespClient, count: number): Promise<void> {
  await until(`${count} blocked clients`, async () =>
    String(await admin.call("INFO", "clients")).includes(`blocked_clients:${count}\r`),
  );
}
