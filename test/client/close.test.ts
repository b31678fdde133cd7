/** `close()` never releases a lock under a running callback or `await using` block. */
import { once } from "node:events";
import { setImmediate } from "node:timers/promises";
import * as assert from "uvu/assert";
import { ClientClosedError, LockLostError } from "../../src/client/errors.ts";
import { suite } from "../support/suite.ts";
import { errorOf, HeldReply, scriptedClient } from "./scripted-client.ts";

/** Grants every request for `ttlMs`, and records the writes. */
function grantingClient(ttlMs = 600_000) {
  const writes: string[] = [];
  const renewal = new HeldReply();
  const scripted = scriptedClient(([command = ""]) => {
    if (/ACQUIRE|RENEW|RELEASE/.test(command)) writes.push(command);
    if (command === "LOCK.RENEW") void renewal.hold();
    if (command === "LOCK.INFO") return new Promise(() => undefined);
    return /ACQUIRE|RENEW/.test(command) ? ["7", ttlMs, 1] : 1;
  });
  return { ...scripted, writes, renewed: renewal.requested };
}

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

  test("a handle is signalled and then released", async () => {
    const { client, writes } = grantingClient();
    const lock = await client.acquire("k", { ttlMs: 600_000 });
    lock.signal.addEventListener("abort", () => writes.push("signalled"));

    await client.close();
    assert.equal(writes, ["LOCK.ACQUIRE", "signalled", "LOCK.RELEASE"]);
  });
});
