/** [L19] The client relies on a bound lock only for the servers' grace period after a successful check. */
import * as assert from "uvu/assert";
import { UNREPORTED_SESSION_GRACE_MS } from "../../src/base/limits.ts";
import type { LockLostError } from "../../src/client/errors.ts";
import type { ClientOptions } from "../../src/client/options.ts";
import { HOLD_ENDING } from "../../src/machine/error-replies.ts";
import { suite } from "../support/suite.ts";
import { until } from "../support/until.ts";
import type { Outcome } from "./scripted-client.ts";
import { errorOf, HeldReply, replyError, scriptedClient } from "./scripted-client.ts";

const MINUTE_MS = 60_000;
const SESSION = "0".repeat(32);
const BOUND = { bind: true, ttlMs: 0 } as const;

/** Replies by command. A test may replace them. */
function start(options: Partial<ClientOptions> = {}) {
  const replies = new Map<string, () => Outcome | Promise<Outcome>>([
    ["LOCK.ACQUIRE", () => ["7", -1, 1]],
    ["LOCK.SESSION", () => SESSION],
    ["GRACE", () => MINUTE_MS],
    ["RESUME", () => SESSION],
    ["LOCK.CHECK", () => 1],
    ["LOCK.RELEASE", () => 1],
    ["LOCK.INFO", () => new Error("no reply")],
    ["PING", () => "PONG"],
  ]);
  const sent: string[] = [];
  const script = async ([command = "", option]: readonly string[]): Promise<Outcome> => {
    const name = command === "LOCK.SESSION" ? (option ?? command) : command;
    sent.push(name);
    return (await replies.get(name)?.()) ?? null;
  };
  const count = (name: string): number => sent.filter((one) => one === name).length;
  const more = async (name: string, times = 2): Promise<unknown> => {
    const wanted = count(name) + times;
    return until(`more of ${name}`, () => count(name) >= wanted, 10_000);
  };
  return { replies, count, more, ...scriptedClient(script, { attemptTimeoutMs: 150, ...options }) };
}

suite("client/session-keeper", (test) => {
  for (const [title, grace, sessionGraceMs, expectedMs] of [
    ["the servers' grace period", MINUTE_MS, Infinity, MINUTE_MS],
    ["no more with a higher sessionGraceMs", MINUTE_MS, 10 * MINUTE_MS, MINUTE_MS],
    ["a lower sessionGraceMs", 10 * MINUTE_MS, MINUTE_MS, MINUTE_MS],
    [
      "a second if the server cannot tell",
      replyError("ERR syntax error"),
      MINUTE_MS,
      UNREPORTED_SESSION_GRACE_MS,
    ],
  ] as const) {
    test(`the client relies on ${title}`, async () => {
      const { client, replies } = start({ sessionGraceMs });
      replies.set("GRACE", () => grace);

      const { remainingMs } = await client.acquire("key", BOUND);
      await client.close();

      assert.ok(remainingMs <= expectedMs && remainingMs > expectedMs / 3, `${remainingMs} ms`);
    });
  }

  test("the client follows a grace period that is lowered", async () => {
    const { client, replies, more } = start();
    const lock = await client.acquire("key", BOUND);

    replies.set("GRACE", () => MINUTE_MS / 2);
    await more("GRACE");
    const { remainingMs } = lock;
    await client.close();

    assert.ok(remainingMs <= MINUTE_MS / 2, `${remainingMs} ms`);
  });

  test("without a grace period, the program never gets a bound lock", async () => {
    const { client, replies } = start();
    replies.set("GRACE", () => 0);

    const error = await errorOf(client.acquire("key", BOUND));
    await client.close();

    assert.is((error as LockLostError).reason, "session-over");
  });

  for (const text of [
    HOLD_ENDING.text,
    "CLUSTERDOWN no leader",
    "QUOTA too fast; come back in 1 ms",
  ]) {
    test(`no other reply extends a session whose checks get ${text.split(" ")[0]}`, async () => {
      const { client, replies, more, skip } = start();
      const lock = await client.acquire("key", BOUND);
      replies.set("LOCK.CHECK", () => replyError(text));
      await more("GRACE", 1);

      skip(MINUTE_MS / 2);
      await more("GRACE");
      const { remainingMs } = lock;
      skip(MINUTE_MS / 2);
      const { aborted } = lock.signal;
      const reason = (lock.signal.reason as LockLostError | undefined)?.reason;
      await client.close();

      assert.ok(remainingMs <= MINUTE_MS / 2, `${remainingMs} ms`);
      assert.equal([aborted, reason], [true, "session-over"]);
    });
  }

  test("a check that finds the session ending leads to a RESUME", async () => {
    const { client, replies, more, count } = start();
    const lock = await client.acquire("key", BOUND);

    replies.set("LOCK.CHECK", () => (count("RESUME") === 0 ? replyError(HOLD_ENDING.text) : 1));
    await more("RESUME", 1);
    await more("LOCK.CHECK");
    const isLost = lock.signal.aborted;
    await client.close();

    assert.not(isLost);
  });

  test("a check on another connection counts while the session's own is silent", async () => {
    const { client, replies, skip } = start();
    const lock = await client.acquire("key", BOUND);
    const silent = new HeldReply();
    for (const name of ["GRACE", "RESUME"]) replies.set(name, async () => silent.hold());
    await silent.requested;

    skip(MINUTE_MS / 2);
    await until("a check has counted", () => lock.remainingMs > 0.75 * MINUTE_MS);
    await client.close();
  });

  test("a slow first check is repeated before the program gets the lock", async () => {
    const { client, replies, count, skip } = start({ requestTimeoutMs: 10 * MINUTE_MS });
    replies.set("LOCK.CHECK", () => {
      if (count("LOCK.CHECK") === 1) skip(2 * MINUTE_MS);
      return 1;
    });

    const { remainingMs } = await client.acquire("key", BOUND);
    await client.close();

    assert.ok(remainingMs > MINUTE_MS / 2, `${remainingMs} ms`);
  });
});
