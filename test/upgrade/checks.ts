/** What must hold for a cluster after any upgrade. */
import { isDeepStrictEqual } from "node:util";
import * as assert from "uvu/assert";
import { taken, textOf } from "../support/moves.ts";
import type { PaxlockCluster } from "../support/paxlock-cluster.ts";
import { runPaxlock } from "../support/paxlock-process.ts";
import type { RespClient } from "../support/resp-client.ts";
import { until } from "../support/until.ts";
import type { ReportedLock } from "./lock-report.ts";
import { reportLocks } from "./lock-report.ts";

/** Hashes with a TTL are listed as locks from level 7 on, and Redlock votes from level 17 on. */
const ADOPTED = /:(hash|vote)$/;

export async function assertEqualReplicas(cluster: PaxlockCluster): Promise<void> {
  const port = String(cluster.clientPort(1));
  const { code, stdout, stderr } = await runPaxlock(["verify", "--port", port]);
  assert.is(code, 0, stdout + stderr);
}

/** Waits for the sessions from before a restart to end, and then requires exactly the `expected` locks. */
export async function assertLocks(
  client: RespClient,
  expected: readonly ReportedLock[],
): Promise<void> {
  const keys = new Set(expected.map(({ key }) => key));
  const waiters = (locks: readonly ReportedLock[]): number =>
    locks.flatMap((lock) => lock.waiters).length;
  let found: readonly ReportedLock[] = [];
  await until(
    () =>
      `the old sessions end: ${JSON.stringify(found.filter((lock) => !expected.some((one) => isDeepStrictEqual(one, lock))))}`,
    async () => {
      found = (await reportLocks(client)).filter(({ key }) => keys.has(key) || !ADOPTED.test(key));
      return found.every(({ key }) => keys.has(key)) && waiters(found) <= waiters(expected);
    },
  );
  assert.equal(found, expected);
}

/** Breaks each exclusive lock. Its first waiter, or else a new request, must get it with a higher token. */
export async function assertSuccessors(
  client: RespClient,
  locks: readonly ReportedLock[],
): Promise<void> {
  for (const { key, mode, holders, waiters } of locks) {
    if (mode !== "exclusive") continue;
    await taken(client, "LOCK.BREAK", key);
    const [next = "newcomer"] = waiters;
    if (waiters.length === 0) await taken(client, "LOCK.ACQUIRE", key, next, 60_000);
    const token = await taken(client, "LOCK.TOKEN", key, "OWNER", next);
    assert.ok(
      token !== null && holders.every((holder) => BigInt(textOf(token)) > BigInt(holder.token)),
      `${next} has token ${textOf(token)} for ${key}`,
    );
  }
}
