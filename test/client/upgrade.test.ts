/** An upgrade gives a new lease only to the exclusive hold. The suspended shared hold keeps its own. */
import * as assert from "uvu/assert";
import type { RawReply } from "../../src/client/connections/link.ts";
import { suite } from "../support/suite.ts";
import { errorOf, HeldReply, replyError, scriptedClient } from "./scripted-client.ts";

const TTL_MS = 600_000;
const PASSED_MS = 400_000;

/** Returns a shared lock of which most of the lease has passed. `onCheck` runs when a granted upgrade is verified. */
async function oldSharedLock(onCheck: () => void) {
  let isUpgraded = false;
  const reply = ([command, ...args]: readonly string[]): RawReply => {
    if (command === "LOCK.CHECK" && isUpgraded) onCheck();
    if (command === "LOCK.INFO") throw new Error("no reply");
    if (command !== "LOCK.ACQUIRE") return 1;
    isUpgraded = !args.includes("SHARED");
    return [isUpgraded ? "8" : "7", TTL_MS, 1];
  };
  const { client, skip } = scriptedClient(reply);
  const lock = await client.shared("k", { ttlMs: TTL_MS, renew: false });
  skip(PASSED_MS);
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

  for (const [outcome, reply] of [
    ["refusal", replyError("ERR a lease is longer than the lock's MAXTTL")],
    ["confirmation", ["7", TTL_MS]],
  ] as const) {
    test(`the late ${outcome} of a renewal does not extend an upgrade that MAXTTL has shortened`, async () => {
      const maxTtlMs = 60_000;
      const [grant, renewal] = [new HeldReply(), new HeldReply()];
      const { client } = scriptedClient((args) => {
        if (args[0] === "LOCK.INFO") return replyError("NOPERM no");
        if (args[0] === "LOCK.RENEW") return renewal.hold();
        if (args[0] !== "LOCK.ACQUIRE") return 1;
        return args.includes("SHARED") ? ["7", TTL_MS, 1] : grant.hold();
      });
      const lock = await client.shared("k", { ttlMs: TTL_MS, renew: false });
      const upgraded = lock.upgrade();
      await grant.requested;
      const renewed = errorOf(lock.renew());
      await renewal.requested;

      grant.send(["8", maxTtlMs, 1]);
      await upgraded;
      renewal.send(reply);
      await renewed;
      const { remainingMs } = lock;
      await client.close();

      assert.ok(remainingMs > 0 && remainingMs <= maxTtlMs, `${remainingMs} ms are left`);
    });
  }

  test("a failed upgrade loses the lock if a reentrant request in flight may have joined it", async () => {
    const [inner, grant, withdrawal] = [new HeldReply(), new HeldReply(), new HeldReply()];
    const replies = [() => ["7", TTL_MS, 1], async () => inner.hold(), async () => grant.hold()];
    const { client } = scriptedClient((args) => {
      if (args.includes("WITHDRAW")) return withdrawal.hold();
      return args[0] === "LOCK.ACQUIRE" ? (replies.shift()?.() ?? null) : 1;
    });
    const options = { ttlMs: TTL_MS, owner: "me", reentrant: true };
    const lock = await client.shared("k", options);
    const reentered = client.shared("k", options);
    await inner.requested;
    const stop = new AbortController();
    const upgraded = errorOf(lock.upgrade({ signal: stop.signal }));
    await grant.requested;

    stop.abort();
    await upgraded;
    grant.send(["8", TTL_MS, 1]);
    inner.send(["8", TTL_MS, 2]);
    await Promise.all([reentered, withdrawal.requested]);
    const { reason } = lock.signal;
    withdrawal.send(1);
    await client.close();

    assert.is(reason?.reason, "not-holder");
  });

  test("releasing a lost upgrade ends its shared hold, unless the owner's next lock uses that hold", async () => {
    for (const [nextToken, expected] of [
      ["8", ["7"]],
      ["7", []],
    ] as const) {
      const tokens = ["7", "8", nextToken];
      const released: unknown[] = [];
      await using client = scriptedClient(([command, , , , token]) => {
        if (command === "LOCK.INFO") return replyError("NOPERM no");
        if (command === "LOCK.ACQUIRE") return [tokens.shift() ?? "", TTL_MS, 1];
        if (command === "LOCK.RELEASE") released.push(token);
        return command === "LOCK.RENEW" ? null : 1;
      }).client;
      const options = { ttlMs: TTL_MS, owner: "me" };
      const lost = await client.shared("k", options);
      await lost.upgrade();
      await errorOf(lost.renew());
      await client.shared("k", options);

      assert.is(await lost.release(), false);
      assert.equal(released, expected);
    }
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
