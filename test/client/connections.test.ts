/** Late replies, failed handshakes and the client's name. The simulator tests dropped and slow connections. */
import { hostname } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import type { Client } from "../../src/client/client.ts";
import { NotAcquiredError, UnavailableError } from "../../src/client/errors.ts";
import { clientSettings } from "../../src/client/options.ts";
import { ReleasingClient } from "../support/releasing-client.ts";
import { suite } from "../support/suite.ts";
import { errorOf, HeldReply, replyError, scriptedClient, type Outcome } from "./scripted-client.ts";

/** Returns a client with two addresses, whose handshakes fail with the given messages and then succeed. */
function clientWithFailures(failures: string[]): Client {
  return new ReleasingClient(
    { addresses: ["a:1", "b:1"] },
    {
      connect: (_endpoint, _settings, { failed }) => {
        const failure = failures.shift();
        if (failure !== undefined) failed(failure);
        const ready =
          failure === undefined ? Promise.resolve() : Promise.reject(new Error(failure));
        return { ready, call: async () => Promise.resolve(null), close: () => undefined };
      },
    },
  );
}

/** Starts an acquisition, and returns when its first two attempts are in flight. */
async function withTwoAttempts(released = 1) {
  const [first, second, release] = [new HeldReply(), new HeldReply(), new HeldReply()];
  const held = [first, second];
  const { client, skip } = scriptedClient(
    async (args) => {
      if (args[0] === "LOCK.RELEASE") return args.includes("WITHDRAW") ? release.hold() : released;
      return (held.shift() ?? new HeldReply()).hold();
    },
    { attemptTimeoutMs: 20, requestTimeoutMs: 600_000 },
  );
  const lock = client.acquire("job", { ttlMs: 600_000 });
  await first.requested;
  skip(100_000);
  await second.requested;
  return { client, lock, first, second, release };
}

/** Returns a held lock. `replyLate` answers the first attempt of the command once the second is in flight. */
async function withSlowCommand(slow: string) {
  const [first, second] = [new HeldReply(), new HeldReply()];
  const held = [first, second];
  const { client } = scriptedClient(
    async ([command]) => {
      if (command === slow) return (held.shift() ?? second).hold();
      if (command === "LOCK.INFO") return replyError("NOPERM no");
      return command === "LOCK.ACQUIRE" ? ["7", 60_000, 1] : 1;
    },
    { attemptTimeoutMs: 20 },
  );
  const lock = await client.acquire("job", { ttlMs: 60_000, owner: "me", reentrant: true });
  const replyLate = async (reply: Outcome) => second.requested.then(() => first.send(reply));
  return { client, lock, replyLate };
}

suite("client/connections", (test) => {
  test("the lease of a late grant counts from the attempt that it answers", async () => {
    const { client, lock, first } = await withTwoAttempts();
    first.send(["7", 600_000, 1]);
    assert.ok((await lock).remainingMs < 500_000);
    await client.close();
  });

  test("a late denial withdraws the newer attempt, and close() waits for that", async () => {
    const { client, lock, first, release } = await withTwoAttempts();
    first.send(null);
    assert.instance(await errorOf(lock), NotAcquiredError);
    await release.requested;
    const closed = client.close();
    assert.is(await Promise.race([closed, sleep(100, "waiting")]), "waiting");
    release.send(1);
    await closed;
  });

  test("a late renewal reply does not promise a lease that the newer attempt can shorten", async () => {
    const { client, lock, replyLate } = await withSlowCommand("LOCK.RENEW");
    await Promise.all([lock.renew(), replyLate(["7", 600_000])]);
    const { remainingMs } = lock;
    await client.close();
    assert.ok(remainingMs > 0 && remainingMs <= 60_000, `${remainingMs} ms are left`);
  });

  test("renewals carry increasing numbers, so that the server ignores a late one", async () => {
    const numbers: number[] = [];
    const { client } = scriptedClient(async (args) => {
      if (args[0] === "LOCK.INFO") return replyError("NOPERM no");
      if (args[0] === "LOCK.RELEASE") return 1;
      numbers.push(Number(args[args.indexOf("SEQ") + 2]));
      return args[0] === "LOCK.ACQUIRE" ? ["7", 60_000, 1] : ["7", 60_000];
    });
    const lock = await client.acquire("job", { ttlMs: 60_000 });
    await lock.renew();
    await lock.renew();
    await client.close();
    assert.equal(numbers, [1, 2, 3]);
  });

  test("a late 0 from the first attempt of a release reports the loss", async () => {
    const { client, lock, replyLate } = await withSlowCommand("LOCK.RELEASE");
    const [wasHeld] = await Promise.all([lock.release(), replyLate(0)]);
    await client.close();
    assert.is(wasHeld, false);
  });

  test("a release that finds the lock lost withdraws the grant of a newer attempt", async () => {
    const { client, lock, first, release } = await withTwoAttempts(0);
    first.send(["7", 600_000, 1]);
    assert.is(await (await lock).release(), false);
    await release.requested;
    release.send(1);
    await client.close();
  });

  test("a late STALE error is ignored", async () => {
    const { client, lock, first, second } = await withTwoAttempts();
    first.send(replyError("STALE a newer request was applied"));
    second.send(["7", 600_000, 1]);
    assert.is((await lock).token, 7n);
    await client.close();
  });

  test("an abort does not wait for the renewal that follows a slow grant", async () => {
    const [renewal, stop] = [new HeldReply(), new AbortController()];
    const { client, skip } = scriptedClient(
      async ([command]) => {
        if (command !== "LOCK.ACQUIRE") return command === "LOCK.RENEW" ? renewal.hold() : 1;
        skip(300_000);
        return ["7", 600_000, 1];
      },
      { attemptTimeoutMs: 600_000, requestTimeoutMs: 600_000 },
    );
    const lock = client.acquire("job", { ttlMs: 600_000, signal: stop.signal });
    await renewal.requested;
    stop.abort();
    assert.is(await errorOf(lock), stop.signal.reason);
    await client.close();
  });

  test("a TLS failure at every address is reported without a retry", async () => {
    for (const waitMs of [0, Infinity]) {
      await using client = clientWithFailures([
        "certificate has expired",
        "self-signed certificate",
      ]);
      const error = await errorOf(client.acquire("job", { waitMs }));
      assert.instance(error, UnavailableError);
      assert.match(String(error), "self-signed certificate");
    }
  });

  test("a TLS failure at one address and a failed name lookup are retried", async () => {
    await using client = clientWithFailures(["certificate has expired", "getaddrinfo ENOTFOUND b"]);
    assert.is(await client.info("job"), null);
  });

  test("the default name is the host and process ID", () => {
    assert.is(clientSettings({ addresses: ["a:1"] }).name, `${hostname()}:${process.pid}`);
  });
});
