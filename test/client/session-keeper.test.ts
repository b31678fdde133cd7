/** The client relies on a bound lock only as long as the replies prove that its session lasts. */
import { setImmediate as nextTurn } from "node:timers/promises";
import * as assert from "uvu/assert";
import { HOLD_ENDING } from "../../src/machine/error-replies.ts";
import { suite } from "../support/suite.ts";
import type { Outcome } from "./scripted-client.ts";
import { HeldReply, replyError, scriptedClient } from "./scripted-client.ts";

const MINUTE_MS = 60_000;
const SESSION = "0".repeat(32);

/** The test ends long before any of these. */
const TIMES = {
  sessionGraceMs: MINUTE_MS,
  attemptTimeoutMs: MINUTE_MS,
  requestTimeoutMs: 10 * MINUTE_MS,
};

const USUAL_REPLIES: Readonly<Record<string, Outcome>> = {
  "LOCK.SESSION": SESSION,
  "LOCK.RENEW": ["7", 3 * MINUTE_MS],
  "LOCK.CHECK": 1,
  "LOCK.RELEASE": 1,
  "LOCK.INFO": new Error("no reply"),
  PING: "PONG",
};

suite("client/session-keeper", (test) => {
  test("[L19] a renewal, which any node may answer, does not show that the session's node has a majority", async () => {
    const commands: string[] = [];
    const { client, skip } = scriptedClient(([command = ""]) => {
      commands.push(command);
      if (command !== "LOCK.ACQUIRE") return USUAL_REPLIES[command] ?? null;
      skip(2 * MINUTE_MS);
      return ["7", 3 * MINUTE_MS, 1];
    }, TIMES);

    await client.acquire("key", { bind: true, ttlMs: 3 * MINUTE_MS, waitMs: 10 * MINUTE_MS });
    const confirmations = commands.filter((name) => /RENEW|CHECK|PING/.test(name));
    await client.close();

    assert.equal(confirmations, ["LOCK.RENEW", "LOCK.CHECK"]);
  });

  for (const isPingLate of [false, true]) {
    test(`[L19] a check that finds the session ending overrides ${isPingLate ? "a later" : "an earlier"} PING, and starts a RESUME`, async () => {
      const [check, ping, resume] = [new HeldReply(), new HeldReply(), new HeldReply()];
      const held = new Map([
        ["LOCK.CHECK", check],
        ["PING", ping],
      ]);
      const { client, skip } = scriptedClient(async ([command = "", option]) => {
        if (command === "LOCK.ACQUIRE") {
          skip(MINUTE_MS / 2);
          return ["7", -1, 1];
        }
        const reply = option === "RESUME" ? resume : held.get(command);
        held.delete(command);
        return reply?.hold() ?? USUAL_REPLIES[command] ?? null;
      }, TIMES);
      const acquired = client.acquire("key", { bind: true, ttlMs: 0 });
      await Promise.all([check.requested, ping.requested]);

      if (!isPingLate) ping.send("PONG");
      await nextTurn();
      check.send(replyError(HOLD_ENDING.text));
      await nextTurn();
      ping.send("PONG");
      const lock = await Promise.race([acquired, nextTurn(null)]);
      const remainingMs = lock?.remainingMs ?? 0;
      resume.send(SESSION);
      await resume.requested;
      await nextTurn();
      const resumedMs = (await acquired).remainingMs;
      await client.close();

      assert.is(lock === null, isPingLate);
      assert.ok(remainingMs <= MINUTE_MS / 2, `the client relies on ${remainingMs} ms`);
      assert.ok(resumedMs > MINUTE_MS / 2, "the resumed session is confirmed");
    });
  }
});
