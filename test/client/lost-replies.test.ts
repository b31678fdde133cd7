/** A request whose reply was lost may have taken effect, whatever the reply to its retry says. */
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { RefusedError, UnavailableError } from "../../src/client/errors.ts";
import { WITHDRAWALS_MAX } from "../../src/client/acquiring/lock-request.ts";
import { HeldLock } from "../../src/client/lock.ts";
import { suite } from "../support/suite.ts";
import {
  errorOf,
  HeldReply,
  LOST_REPLY,
  replyError,
  scriptedClient,
  type Outcome,
} from "./scripted-client.ts";

const TTL_MS = 600_000;
const SHORT_MS = 60_000;
const GRANT = ["7", TTL_MS, 1];
const REFUSAL = replyError("NOPERM no");

/** Returns an exclusive lock whose renewals and mode changes get `replies`, in order. */
async function lockWith(...replies: (Outcome | (() => Promise<Outcome>))[]) {
  replies.unshift(GRANT);
  const { client } = scriptedClient(([command]) => {
    if (command !== "LOCK.ACQUIRE" && command !== "LOCK.RENEW") return 1;
    const reply = replies.shift() ?? null;
    return typeof reply === "function" ? reply() : reply;
  });
  return { client, lock: await client.acquire("k", { ttlMs: TTL_MS, renew: false }) };
}

suite("client/lost-replies", (test) => {
  test("a refused renewal or downgrade leaves the lock unchanged", async () => {
    const { client, lock } = await lockWith(REFUSAL, REFUSAL);

    const errors = [await errorOf(lock.renew(SHORT_MS)), await errorOf(lock.downgrade())];
    const { mode, remainingMs } = lock;
    await client.close();

    for (const error of errors) assert.instance(error, RefusedError);
    assert.is(mode, "exclusive");
    assert.ok(remainingMs > SHORT_MS);
  });

  test("a shorter lease applies if its renewal is refused after a lost reply", async () => {
    const { client, lock } = await lockWith(LOST_REPLY, REFUSAL);

    const thrown = await errorOf(lock.renew(SHORT_MS));
    const { remainingMs } = lock;
    await client.close();

    assert.ok(remainingMs <= SHORT_MS, `${remainingMs} ms are left`);
    assert.instance(thrown, UnavailableError);
  });

  test("a downgrade that is refused after a lost reply applies, even if a renewal ends meanwhile", async () => {
    const [renewal, retry] = [new HeldReply(), new HeldReply()];
    const { client, lock } = await lockWith(
      async () => renewal.hold(),
      LOST_REPLY,
      async () => retry.hold(),
    );
    const renewed = lock.renew();
    await renewal.requested;
    const downgraded = errorOf(lock.downgrade());
    await retry.requested;

    renewal.send(GRANT);
    await renewed;
    retry.send(REFUSAL);
    await downgraded;
    await client.close();

    assert.is(lock.mode, "shared");
  });

  test("expireIn reports no loss if its reply is lost and the new lease expires before the retry", async () => {
    for (const [replies, ttlMs, wasHeld] of [
      [[LOST_REPLY, async () => sleep(20, null)], 10, true],
      [[LOST_REPLY, null], SHORT_MS, false],
      [[async () => sleep(20, null)], 10, false],
    ] as const) {
      const { client, lock } = await lockWith(...replies);
      assert.is(await HeldLock.expireIn(lock, ttlMs).finally(async () => client.close()), wasHeld);
    }
  });

  test("an outage queues a limited number of request withdrawals, and does not block available keys", async () => {
    const unwithdrawn = new Set<string>();
    const upCommands: string[] = [];
    let isDown = true;
    const { client, skip } = scriptedClient(([command = "", key, owner = ""]) => {
      if (key !== "down") {
        upCommands.push(command);
        return command === "LOCK.ACQUIRE" ? GRANT : 1;
      }
      if (command === "LOCK.ACQUIRE") unwithdrawn.add(owner);
      return isDown ? replyError("UNKNOWN no majority") : Number(unwithdrawn.delete(owner));
    });
    try {
      for (let round = 0; round < 3; round += 1) {
        const requests = Array.from({ length: WITHDRAWALS_MAX }, async () =>
          errorOf(client.acquire("down")),
        );
        await sleep(1);
        skip(SHORT_MS);
        for (const thrown of await Promise.all(requests)) assert.instance(thrown, UnavailableError);
      }
      assert.is(unwithdrawn.size, WITHDRAWALS_MAX);
      await (await client.acquire("up")).release();

      isDown = false;
      while (unwithdrawn.size > 0) await sleep(10);
      upCommands.length = 0;
      await client.acquire("up");
      assert.equal(upCommands, ["LOCK.ACQUIRE"]);
    } finally {
      await client.close();
    }
  });
});
