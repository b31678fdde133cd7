/** `maxHoldMs` limits the total time for which a program may rely on a lock. */
import { once } from "node:events";
import * as assert from "uvu/assert";
import { LockLostError } from "../../src/client/errors.ts";
import { suite } from "../support/suite.ts";
import { errorOf, scriptedClient } from "./scripted-client.ts";

const TTL_MS = 600_000;

/** Grants every request, and records the writes. */
function grantingClient() {
  const writes: string[] = [];
  const scripted = scriptedClient(([command = ""]) => {
    if (/ACQUIRE|RENEW|RELEASE/.test(command)) writes.push(command);
    return /ACQUIRE|RENEW/.test(command) ? ["7", TTL_MS, 1] : 1;
  });
  return { ...scripted, writes };
}

suite("client/max-hold", (test) => {
  test("renewals do not extend the maximum hold, and none is sent after it", async () => {
    const { client, skip, writes } = grantingClient();
    const lock = await client.acquire("k", { ttlMs: TTL_MS, maxHoldMs: 700_000 });

    skip(500_000);
    await lock.renew();
    const { remainingMs } = lock;
    skip(200_000);
    const thrown = await errorOf(lock.renew());
    await client.close();

    assert.ok(remainingMs > 0 && remainingMs <= 200_000, `${remainingMs} ms are left`);
    assert.is(lock.signal.reason?.reason, "max-hold");
    assert.is(thrown, lock.signal.reason);
    assert.equal(writes, ["LOCK.ACQUIRE", "LOCK.RENEW"]);
  });

  test("withLock aborts the work at the maximum hold, and releases the lock after the work has stopped", async () => {
    const { client, writes } = grantingClient();

    const result = client.withLock("k", { ttlMs: TTL_MS, maxHoldMs: 1_000 }, async (_, signal) => {
      await once(signal, "abort");
      writes.push("stopped");
    });

    assert.instance(await errorOf(result), LockLostError);
    await client.close();
    assert.equal(writes, ["LOCK.ACQUIRE", "stopped", "LOCK.RELEASE"]);
  });

  test("an invalid maximum hold is rejected", async () => {
    for (const maxHoldMs of [0, -1, 10.5, Number.NaN]) {
      assert.instance(
        await errorOf(grantingClient().client.acquire("k", { maxHoldMs })),
        RangeError,
      );
    }
  });
});
