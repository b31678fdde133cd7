/** The holders and waiters that a running cluster reports, in a form that every release can produce. */
import { fieldsOf, taken, textOf } from "../support/moves.ts";
import type { RespClient } from "../support/resp-client.ts";
import type { RespValue } from "../support/resp3-reader.ts";

export interface ReportedLock {
  readonly key: string;
  readonly mode: string;
  readonly holders: readonly { readonly owner: string; readonly token: string }[];
  /** The owners of the queued requests, in queue order. */
  readonly waiters: readonly string[];
}

/** Requests for these locks were in flight during the crash, so a recovery may or may not find them. */
export const CHURN_PREFIX = "churn:";

/** Lists the locks of database 0, sorted by key. */
export async function reportLocks(client: RespClient): Promise<readonly ReportedLock[]> {
  const locks = new Map<string, ReportedLock>();
  let cursor = "0";
  do {
    const page = await taken(client, "LOCK.LIST", "CURSOR", cursor, "COUNT", 1_000);
    const [next, listed] = page as [RespValue, RespValue[]];
    for (const lock of listed.map(fieldsOf)) {
      const key = textOf(lock["key"]);
      if (key.startsWith(CHURN_PREFIX)) continue;
      const holders = (lock["holders"] as RespValue[])
        .map(fieldsOf)
        .map(({ owner, token }) => ({ owner: textOf(owner), token: textOf(token) }));
      const queue = (await taken(client, "LOCK.QUEUE", key)) as RespValue[];
      const waiters = queue.map((waiter) => textOf(fieldsOf(waiter)["owner"]));
      locks.set(key, { key, mode: textOf(lock["mode"]), holders, waiters });
    }
    cursor = textOf(next);
  } while (cursor !== "0");
  return [...locks.values()].sort((left, right) => (left.key < right.key ? -1 : 1));
}
