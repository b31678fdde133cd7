/** Keeps waiters queued during a failure. The holders release their locks as the failure begins. */
import * as assert from "uvu/assert";
import type { Driver, Job } from "../sdk/driver.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { until } from "../support/until.ts";
import { attempt, newName } from "../without-agent/programs.ts";

/** The programs that are served in arrival order. */
const FAIR = ["list-semaphore", "ioredis-native", "redis-py-native"];

/** The programs that wait to be woken, and then compete. */
const WOKEN = ["python-redis-lock", "rueidislock"];

const WAITERS = 3;

/** Throws unless each waiter then gets the lock, one at a time and in order. No other client may be blocked at the start. */
export async function withQueues<T>(
  cluster: PaxlockCluster,
  drivers: readonly Driver[],
  failure: (onFault: () => void) => Promise<T>,
): Promise<T> {
  const queues: Job[][] = [];
  let blocked = 0;
  for (const language of [...FAIR, ...WOKEN]) {
    const driver = drivers.find((one) => one.language === language);
    if (driver === undefined) continue;
    const name = newName(driver);
    const start = (): Job => attempt(driver, "mutex", name).job;
    const holder = start();
    const jobs = [holder];
    queues.push(jobs);
    await holder.until("granted");
    while (jobs.length <= (FAIR.includes(language) ? WAITERS : 1)) {
      jobs.push(start());
      // rueidislock waits for an invalidation, without a blocked command.
      if (language !== "rueidislock") await untilBlocked(cluster, (blocked += 1));
    }
  }
  const endings: Promise<string>[] = [];
  const result = await failure(() => {
    for (const holder of queues.flatMap((jobs) => jobs.splice(0, 1)))
      endings.push(holder.end().catch(String));
  });
  assert.equal(
    await Promise.all(endings),
    queues.map(() => "released"),
  );
  await Promise.all(queues.map(serveInOrder));
  return result;
}

async function untilBlocked(cluster: PaxlockCluster, count: number): Promise<void> {
  const admins = await Promise.all(cluster.ids.map(async (id) => cluster.node(id).client()));
  await until(`${count} clients are blocked`, async () => {
    const infos = await Promise.all(admins.map(async (admin) => admin.call("INFO", "clients")));
    const counts = infos.map((info) => Number(/blocked_clients:(\d+)/.exec(String(info))?.[1]));
    return counts.reduce((sum, one) => sum + one) === count;
  });
  for (const admin of admins) admin.close();
}

async function serveInOrder(jobs: readonly Job[]): Promise<void> {
  for (const [index, job] of jobs.entries()) {
    await job.until("granted");
    for (const later of jobs.slice(index + 1))
      assert.equal(later.seen("granted"), [], `${later.name} waits for ${job.name}`);
    assert.is(await job.end(), "released", job.name);
  }
}
