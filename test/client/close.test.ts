/** `close()` never releases a lock whose work may still be running. */
import { once } from "node:events";
import { setImmediate, setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { Client } from "../../src/client/client.ts";
import { ClientClosedError, LockLostError } from "../../src/client/errors.ts";
import { suite } from "../support/suite.ts";
import { errorOf, HeldReply, scriptedClient, type Outcome } from "./scripted-client.ts";

/** Grants every request for `ttlMs`, and records the writes. */
function grantingClient(ttlMs = 600_000) {
  const writes: string[] = [];
  const renewal = new HeldReply();
  const script = ([command = "", ...args]: readonly string[]): Outcome | Promise<Outcome> => {
    if (/ACQUIRE|RENEW|RELEASE/.test(command)) writes.push(command);
    if (command === "LOCK.RENEW") void renewal.hold();
    if (command === "LOCK.INFO") return new Promise(() => undefined);
    if (command === "LOCK.ACQUIREALL")
      return [args.slice(1, 1 + Number(args[0])).map((key) => [key, "7"]), ttlMs];
    return /ACQUIRE|RENEW/.test(command) ? ["7", ttlMs, 1] : 1;
  };
  const scripted = scriptedClient(script, {}, Client);
  return { ...scripted, writes, renewed: renewal.requested };
}

const LONG = { ttlMs: 600_000 };

const HANDLES = {
  "a lock": async (client: Client) => client.acquire("k", LONG),
  "a shared lock": async (client: Client) => client.shared("k", LONG),
  "a reentrant lock": async (client: Client) => client.acquire("k", { ...LONG, reentrant: true }),
  "a permit": async (client: Client) => client.semaphore("k", 2).acquire(LONG),
  "several keys": async (client: Client) => client.acquireAll(["k", "l"], LONG),
  "a leader": async (client: Client) =>
    client.elect("k", { candidate: "me", ...LONG }).campaign({ waitMs: 0 }),
};

suite("client/close", (test) => {
  for (const method of ["withLock", "lead"] as const)
    test(`${method} is signalled, and keeps its lock until the callback ends`, async () => {
      const { client, writes } = grantingClient();
      const [started, stopped] = [new HeldReply(), new HeldReply()];
      const work = async (lock: { throwIfLost(): void }, signal: AbortSignal): Promise<void> => {
        void started.hold();
        await once(signal, "abort");
        assert.throws(() => lock.throwIfLost());
        await stopped.hold();
        writes.push("stopped");
      };
      const election = client.elect("k", { candidate: "me", ttlMs: 600_000 });
      const result = errorOf(
        method === "lead"
          ? election.lead(work, { waitMs: 0 })
          : client.withLock("k", { ttlMs: 600_000 }, work),
      );
      await started.requested;

      const closed = client.close().then(() => writes.push("closed"));
      await stopped.requested;
      assert.instance(await errorOf(client.acquire("other")), ClientClosedError);
      stopped.send(null);
      await closed;

      const thrown = await result;
      assert.ok(thrown instanceof LockLostError && thrown.reason === "client-closed");
      assert.equal(writes, ["LOCK.ACQUIRE", "stopped", "LOCK.RELEASE", "closed"]);
    });

  test("the lock of a callback that ignores the signal is still renewed", async () => {
    const { client, writes, renewed } = grantingClient(6_000);
    let closed = Promise.resolve();
    const result = client.withLock("k", { ttlMs: 6_000 }, async () => {
      closed = client.close();
      await renewed;
    });

    assert.instance(await errorOf(result), LockLostError);
    await closed;
    assert.equal(writes, ["LOCK.ACQUIRE", "LOCK.RENEW", "LOCK.RELEASE"]);
  });

  for (const method of ["acquire", "campaign"] as const)
    test(`await using keeps the lock of ${method} until its block ends`, async () => {
      const { client, writes } = grantingClient();
      const election = client.elect("k", { candidate: "me", ttlMs: 600_000 });
      let closed: Promise<unknown>;
      {
        await using lock = await (method === "campaign"
          ? election.campaign({ waitMs: 0 })
          : client.acquire("k", { ttlMs: 600_000 }));
        closed = client.close().then(() => writes.push("closed"));
        assert.ok(lock.signal.aborted);
        await setImmediate();
        writes.push("stopped");
      }

      await closed;
      assert.equal(writes, ["LOCK.ACQUIRE", "stopped", "LOCK.RELEASE", "closed"]);
    });

  for (const [kind, acquire] of Object.entries(HANDLES))
    test(`the handle of ${kind} is signalled, and stays taken until its release`, async () => {
      const { client, writes } = grantingClient();
      const handle = await acquire(client);
      writes.length = 0;

      const closed = client.close().then(() => writes.push("closed"));
      assert.is(handle.signal.reason?.reason, "client-closed");
      assert.is(handle.remainingMs, 0);
      await sleep(20);
      writes.push("stopped");
      await ("release" in handle ? handle.release() : handle.resign());

      await closed;
      assert.equal([...new Set(writes)], ["stopped", "LOCK.RELEASE", "closed"]);
    });

  test("an election can resign while its client closes", async () => {
    const { client, writes } = grantingClient();
    const election = client.elect("k", { candidate: "me", ...LONG });
    await election.campaign({ waitMs: 0 });

    await Promise.all([client.close(), election.resign()]);
    assert.equal(writes, ["LOCK.ACQUIRE", "LOCK.RELEASE"]);
  });

  test("close does not wait for an expired handle, which can be released afterwards", async () => {
    const { client, writes, skip } = grantingClient();
    const locks = await client.acquireAll(["k"], LONG);
    skip(LONG.ttlMs);
    assert.is(locks.signal.reason?.reason, "lease-over");

    await client.close();
    assert.equal(writes, ["LOCK.ACQUIREALL"]);
    await locks.release();
    assert.equal(writes, ["LOCK.ACQUIREALL", "LOCK.RELEASE"]);
  });
});
