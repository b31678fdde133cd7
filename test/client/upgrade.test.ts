/** An upgrade gives a new lease only to the exclusive hold. The suspended shared hold keeps its own. */
import * as assert from "uvu/assert";
import { Client } from "../../src/client/client.ts";
import { BOOTTIME } from "../../src/client/clock.ts";
import type { RawReply } from "../../src/client/link.ts";
import { suite } from "../support/suite.ts";

const TTL_MS = 600_000;
const PASSED_MS = 400_000;

/** Returns a shared lock of which most of the lease has passed. `onCheck` runs when a granted upgrade is verified. */
async function oldSharedLock(onCheck: () => void) {
  let skippedMs = 0;
  let isUpgraded = false;
  const reply = ([command, ...args]: readonly string[]): RawReply => {
    if (command === "LOCK.CHECK" && isUpgraded) onCheck();
    if (command === "LOCK.INFO") throw new Error("no reply");
    if (command !== "LOCK.ACQUIRE") return 1;
    isUpgraded = !args.includes("SHARED");
    return [isUpgraded ? "8" : "7", TTL_MS, 1];
  };
  const client = new Client(
    { addresses: ["127.0.0.1:1"] },
    {
      clock: { ...BOOTTIME, nowMs: () => BOOTTIME.nowMs() + skippedMs },
      connect: () => ({
        ready: Promise.resolve(),
        call: async (args) => reply(args),
        close: () => undefined,
      }),
    },
  );
  const lock = await client.shared("k", { ttlMs: TTL_MS, renew: false });
  skippedMs = PASSED_MS;
  return { client, lock };
}

suite("client/upgrade", (test) => {
  test("an upgrade that is cancelled after its grant does not extend the shared lease", async () => {
    const stop = new AbortController();
    const { client, lock } = await oldSharedLock(() => stop.abort());

    const thrown = await lock.upgrade({ signal: stop.signal }).catch((error: unknown) => error);
    const { mode, remainingMs } = lock;
    await client.close();

    assert.is(thrown, stop.signal.reason);
    assert.is(mode, "shared");
    assert.ok(remainingMs > 0 && remainingMs <= TTL_MS - PASSED_MS, `${remainingMs} ms are left`);
  });

  test("a completed upgrade starts a new lease", async () => {
    const { client, lock } = await oldSharedLock(() => undefined);

    await lock.upgrade();
    const { mode, remainingMs } = lock;
    await client.close();

    assert.is(mode, "exclusive");
    assert.ok(remainingMs > TTL_MS - PASSED_MS, `${remainingMs} ms are left`);
  });
});
