/** The scenes of the conformance test in which a connection fails or is slow while its node works. */
import { hostname } from "node:os";
import { setTimeout as sleep } from "node:timers/promises";
import * as assert from "uvu/assert";
import { taken } from "../support/moves.ts";
import type { Test } from "../support/suite.ts";
import { untilWith } from "../support/until.ts";
import { withEachKind, type KindScene } from "./kinds.ts";
import { withRelay, type Relay } from "./relay.ts";
import {
  LEASE_MS,
  sharedStage,
  takeTurns,
  untilLogged,
  untilQueued,
  WAIT_MS,
  type Clients,
  type Scene,
} from "./stage.ts";

/** Longer than the 2 seconds after which a client starts another attempt. */
const SLOW_MS = 3_000;

/**
 * A client counts a lease from when it sent the request, so two slow renewals in a row must fit in it. With 10 seconds,
 * 2 more seconds of delay on a busy machine make a correct client report a loss while the server still has its lock.
 */
const SLOW_LEASE_MS = 20_000;

/** Gives up before a long lease expires or a waiter repeats its request anyway, which would hide a fault. */
const until = untilWith({ limitMs: 30_000, everyMs: 50 });

type Play = (scene: Scene, relay: Relay) => Promise<void>;

function droppedWaiter(resetsNode: boolean): (scene: KindScene, relay: Relay) => Promise<void> {
  return async ({ client, rival, key, observer }, relay) => {
    const first = await rival();
    const waiter = client(LEASE_MS.long, [relay.url])(key, WAIT_MS);
    await untilQueued(observer, key, 1);
    const [queued] = await observer.queue(key);
    assert.ok(relay.drop(/\bWAIT\b/, resetsNode) > 0, key);
    if (resetsNode) {
      // Withhold repeats until the session has ended, so that the request really leaves the queue.
      relay.withholds = /LOCK\.ACQUIRE|RESUME/i;
      await untilQueued(observer, key, 0);
      relay.withholds = null;
      await until(`${key} queues again`, async () => (await observer.queue(key)).length === 1);
    }
    await first.release();
    const holder = (await observer.info(key))?.holders[0];

    assert.is(holder?.owner, queued?.owner, key);
    assert.is(await waiter.token(), holder?.token, key);
    await takeTurns([waiter]);
  };
}

function slowHolder(step: "writeDelayMs" | "connectDelayMs", waitMs: number): Play {
  return async ({ driver, key, observer }, relay) => {
    relay[step] = SLOW_MS;
    const holder = driver.client(SLOW_LEASE_MS, [relay.url])(key, waitMs);
    const token = await holder.token();
    await sleep(SLOW_LEASE_MS);

    assert.ok(await observer.check(key, token), key);
    await takeTurns([holder]);
    await until(`${key} is free`, async () => (await observer.info(key)) === null);
  };
}

export function connectionScenes(test: Test, clients: Clients): void {
  const scene = sharedStage(test, clients);
  /** Declares a test that runs all plays with all clients at once, each with its own relay and key. */
  const throughRelays = (title: string, ...plays: readonly Play[]): void =>
    scene(title, async (stage) =>
      Promise.all(
        plays.map(async (play, index) =>
          withRelay(stage.node.port, async (relay) =>
            play({ ...stage, key: `${stage.key}-${index}` }, relay),
          ),
        ),
      ),
    );

  throughRelays(
    "slow writes and slow connections get through",
    slowHolder("writeDelayMs", WAIT_MS),
    slowHolder("connectDelayMs", 0),
  );

  throughRelays("a distant node causes no retry", async ({ driver, key }, relay) => {
    relay.replyDelayMs = 150;
    const acquire = driver.client(LEASE_MS.long, [relay.url]);
    for (let round = 0; round < 3; round += 1) await takeTurns([acquire(key)]);
    assert.not.match(driver.stderr, new RegExp(`retrying.*${key}.*Read timed out`), key);
  });

  throughRelays(
    "a holder keeps its lock when all of its pooled connections are dead",
    async ({ driver, key, observer }, relay) => {
      const acquire = driver.client(LEASE_MS.manual, [relay.url]);
      const jobs = [acquire(key)];
      await jobs[0]?.token();
      // Waiters fill the pool. The jobs of the CLI share no connections.
      while (driver.language !== "cli" && jobs.length <= 6) {
        jobs.push(acquire(key, WAIT_MS));
        await untilQueued(observer, key, jobs.length - 1);
      }
      await takeTurns(jobs);
      const holder = acquire(key);
      const token = await holder.token();
      relay.drop(/./);
      await sleep(LEASE_MS.manual);

      assert.ok(await observer.check(key, token), key);
      await takeTurns([holder]);
    },
  );

  scene(
    "a waiter whose connection is dropped gets the grant that it missed, or queues again",
    async (stage) =>
      Promise.all(
        [false, true].map(async (resetsNode) =>
          withEachKind(async (each) =>
            withRelay(each.node.port, async (relay) => droppedWaiter(resetsNode)(each, relay)),
          )({ ...stage, key: `${stage.key}-${resetsNode}` }),
        ),
      ),
  );

  throughRelays(
    "a late refusal leaves no grant to an overlapping attempt behind",
    async ({ driver, key, observer }, relay) => {
      const first = await observer.acquire(key);
      relay.writeDelayMs = SLOW_MS;
      const job = driver.client(LEASE_MS.long, [relay.url])(key);
      await until(`${key} is refused`, () => /LOCK\.ACQUIRE/i.test(relay.forwarded));
      await first.release();

      assert.is(await job.until("ended"), "not-acquired", key);
      // The process may exit now. A TypeScript program would first wait in `close()`, as the CLI does.
      const hasWithdrawn = relay.forwarded.includes("WITHDRAW");
      await sleep(SLOW_MS);
      if (driver.language !== "typescript")
        assert.is(hasWithdrawn, relay.forwarded.includes("WITHDRAW"), key);
      await until(`${key} is free`, async () => (await observer.info(key)) === null);
    },
  );

  throughRelays(
    "a slow release still reports that the lock was broken",
    async ({ driver, key, observer }, relay) => {
      // Without events, only the release can reveal the break.
      relay.withholds = /SUBSCRIBE/i;
      const holder = driver.client(LEASE_MS.long, [relay.url])(key);
      await observer.break(key, { token: await holder.token() });
      relay.writeDelayMs = SLOW_MS;

      assert.is(await holder.end(), "lost", key);
    },
  );

  throughRelays(
    "temporary errors are retried with one warning, and a permanent error is reported without a retry",
    async ({ driver, key }, relay) => {
      const acquire = driver.client(LEASE_MS.long, [relay.url]);
      const codes = ["TRYAGAIN", "CLUSTERDOWN", "UNKNOWN", "MISCONF", "LOADING", "STALE"];
      relay.errors = [
        ...codes.map((code) => `${code} not now`),
        "QUOTA too many requests; come back in 5 ms",
        "ERR max number of clients reached",
      ];
      await takeTurns([acquire(key, WAIT_MS)]);
      assert.equal(relay.errors, [], key);
      await untilLogged(driver, `retrying.*${key}.*127.0.0.1.*not now`, 1);

      relay.errors = ["LIMIT the lease is too long"];
      assert.match(await acquire(key, WAIT_MS).until("ended"), "the lease is too long", key);
    },
  );

  throughRelays(
    "a full quota is reported without a retry",
    async ({ driver, key, node }, relay) => {
      const admin = await node.client();
      await taken(admin, "TENANT", "SET", key, "LOCKS", 1);
      await taken(admin, "ACL", "SETUSER", key, "on", ">x", "~*", "&*", "+@all", `tenant=${key}`);
      const acquire = driver.client(LEASE_MS.long, [relay.url.replace("//", `//${key}:x@`)]);
      const holder = acquire("first");
      await holder.token();
      assert.match(await acquire("second").until("ended"), "limit LOCKS", key);
      await takeTurns([holder]);

      // A single retry would get the lock.
      relay.errors = ["QUOTA too many locks; come back when one is free"];
      assert.match(await acquire("third").until("ended"), "too many locks", key);
    },
  );

  scene(
    "a lock names its holder's host and process, unless the user may not set a name",
    async ({ driver, key, node, urls }) => {
      const admin = await node.client();
      await driver.client(LEASE_MS.long, urls)(key).token();
      assert.match(
        JSON.stringify(await admin.call("LOCK.INFO", key)),
        new RegExp(`${hostname()}:\\d+`),
        key,
      );

      await taken(admin, "ACL", "SETUSER", key, "on", ">x", "~*", "&*", "+@all", "-client");
      const nameless = driver.client(LEASE_MS.long, [`redis://${key}:x@127.0.0.1:${node.port}`]);
      await takeTurns([nameless(`${key}-nameless`, WAIT_MS)]);
    },
  );

  throughRelays(
    "a cancellation does not wait for a silent node, and is followed by a withdrawal",
    async ({ driver, key, observer }, relay) => {
      // The CLI cannot withdraw after it has exited.
      if (driver.language === "cli") return;
      await observer.acquire(key);
      const waiter = driver.client(LEASE_MS.long, [relay.url])(key, WAIT_MS);
      await untilQueued(observer, key, 1);
      relay.withholds = /./;
      const result = await waiter.end("cancel");
      relay.withholds = null;

      assert.is(result, "cancelled", key);
      await until(`${key} withdraws`, () => relay.forwarded.includes("WITHDRAW"));
      await untilQueued(observer, key, 0);
    },
  );
}
