/** Sends every kind of client request to a server that does not support numbered requests. */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { createClient, NotAcquiredError } from "../../src/client/index.ts";
import type { Paxlock } from "../support/paxlock-process.ts";

const HOUR = { ttlMs: 3_600_000 };

export async function exerciseUnnumbered(node: Paxlock): Promise<void> {
  const addresses = [`127.0.0.1:${node.port}`];
  await using client = createClient({ addresses });
  await using other = createClient({ addresses });

  const lock = await client.shared("a", HOUR);
  const reader = await other.shared("a", { ...HOUR, waitMs: 60_000 });
  assert.instance(await lock.upgrade().catch((error: unknown) => error), NotAcquiredError);
  const upgrade = lock.upgrade({ waitMs: 60_000 });
  await reader.release();
  await upgrade;
  await lock.renew();
  await lock.downgrade();
  await (await other.shared("a")).release();

  const stop = new AbortController();
  const cancelled = other.acquire("a", { ...HOUR, waitMs: 60_000, signal: stop.signal });
  while ((await client.queue("a")).length === 0) await sleep(10);
  stop.abort("cancelled");
  assert.is(await cancelled.catch((reason: unknown) => reason), "cancelled");
  while ((await client.queue("a")).length > 0) await sleep(10);

  const reentrant = { ...HOUR, owner: "me", reentrant: true };
  const held = [
    lock,
    await client.acquire("b", reentrant),
    await client.acquire("b", reentrant),
    await client.acquire("c", { bind: true, ttlMs: 0 }),
    await client.acquireAll(["d", "e"], HOUR),
  ];
  for (const each of held) assert.is(await each.release(), true);
  for (const key of ["a", "b", "c", "d", "e"]) assert.is(await other.info(key), null, key);

  const admin = await node.client();
  const statistics = String(await admin.call("INFO", "stats"));
  admin.close();
  assert.match(statistics, /total_error_replies:2\r/, "each client tries numbers only once");
}
